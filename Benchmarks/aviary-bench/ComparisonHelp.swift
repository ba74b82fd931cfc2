/// Help text shared by the comparison commands.
enum ComparisonHelp {
    static let servers = """
        Servers:
          aviaryd           the aviaryd in this tool's directory
          zookeeper         Debian's package with default settings
          zookeeper-tuned   ZooKeeper tuned for this load (see --json)
          aviaryd-tls, zookeeper-tls, zookeeper-tuned-tls, NAME-tls=PATH
                            the same servers with mutual TLS, all using one
                            version and one cipher
          floor             a minimal baseline; see 'help floor-server'
          etcd              Debian's etcd-server with default settings;
                            supports set, get, mixed and zipf; reads are
                            linearizable
          etcd-tuned        etcd with local reads and less garbage
                            collection
          NAME=PATH         another aviaryd, such as an earlier build
          NAME=HOST:PORT[,HOST:PORT...]
                            a running server or cluster; connections
                            are spread over the addresses; see --tls, --login
                            and --path
        """

    static let workloads = """
        A workload is KIND/CONNECTIONSxOUTSTANDING[/BYTES][@RATE]. set/16x8 keeps 8 sets in flight on each of 16 \
        connections, and set/16x8/1024 uses 1024-byte values. set/16x64@20000 is an open loop: it schedules \
        20,000 sets per second, with at most 64 in flight per connection, and measures latency from the \
        scheduled time.

        Workload kinds:
          set, get, exists    on random keys
          mixed               nine gets for each set
          zipf                like mixed, but the n-th most popular key is
                              used about 1/n as often as the first
          zipf-set            only sets, of keys that are chosen like zipf's
          half                one get for each set
          multi               four sets in one transaction
          list                100 children; list/1x1/100000 lists 100,000, and
                              list/1x1/100/32 has names of 32 bytes (9 to 1,000)
          create, sequential  in one directory per connection; the znodes
                              are verified and deleted after each round
          delete              deletes the znodes from a round of creates

        A workload can also be a file, or one of ycsb-a to ycsb-d, clickhouse, service-discovery and churn: \
        mine.workload[/CONNECTIONSxOUTSTANDING][@RATE]. See 'help workload'.
        """

    static let costs = """
        The second table shows the cost per write, summed over the server's processes. For a read-only workload \
        it shows the cost per read, and for mixed the cost of one write and nine reads.
          CPU          user and system time (10 ms resolution per process)
          switches     voluntary and involuntary context switches of live
                       threads
          read calls,  read and write system calls on files and sockets,
          write calls  from /proc/PID/io; excludes recv, send and polling
          charged B    bytes that the kernel charges to the processes; whole
                       pages or more for writes through the page cache
          disk B       bytes written to the device by all processes
          log syncs    transaction log syncs: log_group_count for aviaryd,
                       fsynctime for ZooKeeper, and wal_fsync for etcd
        """
}
