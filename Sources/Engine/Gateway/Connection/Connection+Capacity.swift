internal import CoreTypes
internal import ZooKeeperWire

extension Connection {
    /// Whether the socket is read although requests wait, and has room for more; see `ReadAhead`.
    var mayReadAhead: Bool {
        guard intake.readAhead.isOn, wait?.isForCapacity == true, !intake.isEnded else { return false }
        let budget = gateway.memory
        return input.byteCount < (budget.isAmple ? ReadAhead.byteCountMax : budget.limits.smallByteCountMax)
    }

    /// Whether the client's requests must not wait any longer. A client that sends no ping while it waits would lose its session.
    var isOverdue: Bool {
        intake.readAhead.isOn && gateway.now - intake.lastContactAt >= Int64(timeoutMilliseconds) * 500_000
    }

    /// Keeps the session alive while the server does not read the client's pings. Called several times a second.
    func reviewDelay() {
        let isHeld = wait?.isForCapacity == true || wait == nil && isReadHeld
        let hasProceeded = intake.readAhead.note(isHeld: isHeld, requestCount: statistics.received, at: gateway.now)
        if mayReadAhead {
            resumeReading()
            if isOverdue, let wait, wait.isShared { gateway.scheduler.wakeEarly(self, from: wait) }
        } else if hasProceeded || wait?.isDelayByServer == true || outbox.hasLargeReads {
            heardFromClient()
        }
    }

    /// Nil if the reply may be large. An earlier write of this connection may replace the value that a read returns.
    func expectedReplyByteCount(_ operation: OpCode, _ body: RawSpan) -> Int? {
        reads.replyByteCount(operation, body).map { operation == .getData ? max($0, writes.largestByteCount) : $0 }
    }

    func memoryUse() -> MemoryBudget.Use {
        let (unwritten, now) = (unwrittenByteCount, gateway.now)
        let inputByteCount = max(input.byteCount, intake.expectedByteCount)
        let isUnread = outbox.watch.isStalled(
            at: outbox.writtenByteCount - unwritten, isPending: unwritten > 0, now: now)
        let isUnfinished = intake.watch.isStalled(
            at: intake.receivedByteCount, isPending: input.byteCount < intake.expectedByteCount && !isReadHeld, now: now
        )
        return MemoryBudget.Use(
            byteCount: inputByteCount + kept.byteCount + kept.replyByteCount + outbox.byteCount + unwritten,
            waitingByteCount: wait == .memory || wait == .priority ? inputByteCount : 0,
            isStalled: isUnread || isUnfinished)
    }
}
