/// Parts of the help that the comparisons share.
enum ComparisonHelp {
    static let workloads = """
        A workload is KIND/CONNECTIONSxOUTSTANDING[/BYTES][@RATE]: set/16x8 keeps 8 sets in flight on each of 16 \
        connections, and set/16x8/1024 does so with values of 1024 bytes. set/16x64@20000 is an open loop: 20,000 \
        sets are due each second, a connection has at most 64 in flight, and latencies count from when a set was due.
          set, get, exists   of keys at random
          mixed              nine gets to one set
          zipf               the same; the n-th key is about 1/n as popular
          multi              four sets in one transaction
          list               of 100 children; list/1x1/100000 of 100,000
          create, sequential each connection in its own directory; all is
                             deleted after the round, and must be there
          delete             of what a round of creates made
        """

    static let costs = """
        The second table of a workload is what one write cost, all of the server's processes together (of a load without \
        writes: one read; of mixed: one write and the nine reads beside it). "CPU" is user and system time, in steps of \
        10 ms for each process. "switches" are context switches of threads that still live, voluntary or not. "read \
        calls" and "write calls" are system calls of those families, on files and sockets, as /proc/PID/io counts them: \
        recv, send and waiting are not among them. "charged B" is what the kernel charges the processes with, whole \
        pages and more for writes through the page cache; "disk B" is what the disk wrote, whoever asked for it. "log \
        syncs" are durable writes of logs as the replicas count them: log_group_count of aviaryd's mntr, fsynctime of \
        ZooKeeper's, wal_fsync of etcd's metrics.
        """
}
