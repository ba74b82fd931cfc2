"""Machines with the manual's paths and a real sshd, each in its own network, mount and process namespaces."""
