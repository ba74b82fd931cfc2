internal import CPosix

/// A list of sockets, and which of them have input: one system call for all, which does not wait.
package struct SocketPoll {
    private var entries: [pollfd] = []

    package init() {}

    /// - Parameter descriptor: nil holds a place, and never has input.
    package mutating func append(_ descriptor: Int32?) {
        entries.append(pollfd(fd: descriptor ?? -1, events: Int16(POLLIN), revents: 0))
    }

    /// The last one takes its place.
    package mutating func remove(at index: Int) {
        entries.swapAt(index, entries.count - 1)
        entries.removeLast()
    }

    /// Asks the system.
    ///
    /// - Returns: how many are readable; none if it refuses.
    package mutating func look() -> Int {
        let count = entries.count
        let readyCount = unsafe aviary_poll(&entries, count)
        if readyCount < 0 { for index in entries.indices { entries[index].revents = 0 } }
        return max(Int(readyCount), 0)
    }

    /// Whether a read would not have waited at the last look: it would have given bytes, the end, or an error.
    package func isReadable(at index: Int) -> Bool { entries[index].revents != 0 }
}
