"""A real Kubernetes control plane, with stand-ins for the parts that run on its nodes."""
