internal import CPosix

/// Checks a list of sockets for input with one non-blocking system call.
package struct SocketPoll {
    private var entries: [pollfd] = []

    package init() {}

    /// - Parameter descriptor: nil adds a placeholder that is never readable.
    package mutating func append(_ descriptor: Int32?) {
        entries.append(pollfd(fd: descriptor ?? -1, events: Int16(POLLIN), revents: 0))
    }

    /// Removes an entry, and moves the last entry into its place.
    package mutating func remove(at index: Int) {
        entries.swapAt(index, entries.count - 1)
        entries.removeLast()
    }

    /// Polls all sockets.
    ///
    /// - Returns: the number of readable sockets; 0 if the system call fails.
    package mutating func look() -> Int {
        let count = entries.count
        let readyCount = unsafe aviary_poll(&entries, count)
        if readyCount < 0 { for index in entries.indices { entries[index].revents = 0 } }
        return max(Int(readyCount), 0)
    }

    /// Whether the last poll found that a read would return data, end of file or an error without blocking.
    package func isReadable(at index: Int) -> Bool { entries[index].revents != 0 }
}
