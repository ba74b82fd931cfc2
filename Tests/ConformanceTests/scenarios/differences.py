"""Where aviaryd answers otherwise than ZooKeeper 3.8, and why. Every entry is needed, or the comparison fails."""

from support.differential import Difference

NULL_TEXT = "a text that is null is as an empty one: the rules of paths decide, not an exception on the way"
READ_NEEDED = "since 3.9.2 exists needs READ, as every read does (ZOOKEEPER-2590)"

DIFFERENCES: list[Difference] = [
    Difference(
        "attach_with_wrong_password",
        r"A exists\(.*\) -> closed",
        r"A exists\(.*\) -> xid 2 .* error 0 .*",
        "whoever knows a session's number could cut off its client: here the password is checked first",
    ),
    Difference(
        "check_alone", r"A call\(13, .*\) -> silence", r"A call\(13, .*\) -> xid 1 zxid -1 error -6",
        "3.8 never answers; 3.9 does as here",
    ),
    Difference(
        "internal_operations", r"A call\(-10, .*\) -> xid 0 .*", r"A call\(-10, .*\) -> xid 1 zxid -1 error -6",
        "an operation between servers is refused from a client; ZooKeeper opens a session",
    ),
    Difference(
        "internal_operations", r"B call\(20, .*\) -> .* error -8", r"B call\(20, .*\) -> xid 1 zxid -1 error -6",
        "an operation between servers is refused from a client; ZooKeeper would delete a container",
    ),
    Difference("internal_operations", r"B stays open", r"B is closed", "as every operation that is unknown"),
    Difference(
        "multi_of_all_kinds", r"A multi\(.*\) -> xid 1 zxid z\+2 error 0 .*", r"A multi\(.*\) -> xid 1 zxid z\+2 error 0 .*",
        "3.8 answers a create2 in a multi as a create; 3.9 with the Stat that was asked for",
    ),
    Difference(
        "multi_read_with_writes", r"A multi\(.*\) -> .* error -5 REST ffffffff01ffffffff", r"A multi\(.*\) -> .* error -5",
        "ZooKeeper appends the end of an empty result to an error, which no client reads",
    ),
    Difference("each_permission", r"A exists\(.*\) -> .* error 0 .*", r"A exists\(.*\) -> .* error -102", READ_NEEDED),
    Difference("invalid_lists", r"A .*\(31, 'digest', None\).* error -5", r"A .*\(31, 'digest', None\).* error -114", NULL_TEXT),
    Difference(
        "quota_below_another", r"A get\('/zookeeper/quota/[^/]*/zookeeper_stats'\) -> .*", None,
        "a quota counts everything below its path, also what is below another one",
    ),
]  # fmt: skip

#: The same in random sequences, where a line may differ so, or not. None of it is so with ZooKeeper 3.9.
#:
#: What cannot be compared at all they leave out:
#: - A setACL and other requests in flight behind it: ZooKeeper judges some of them by the former list, aviaryd none.
#: - An auth or an unknown operation with others in flight: ZooKeeper answers it first, aviaryd in its turn.
#: - In a multi, a plain create of a container: ZooKeeper answers as to a create2, which the C client cannot read.
#: - In a multi, flags of another operation, or no access list: ZooKeeper refuses the whole as unreadable, aviaryd that one.
#: - In a multi, a time to live that is too long or too short: ZooKeeper ends, and does not start again.
#: - A createTTL with the flags of a plain create and a time to live of -1: for ZooKeeper a plain create, here an error.
#: - A watch that is set again on what may not be read: ZooKeeper tells whether it has changed, aviaryd nothing (test_access.py).
#: - Children of containers: aviaryd deletes a container within a second after the last one, ZooKeeper within a minute.
#: - The empty path: for ZooKeeper it reads the root, here it is no path.
#: - Paths with characters that no znode may have because Java writes them as two: ZooKeeper sends them back as no UTF-8.
IN_RANDOM_SEQUENCES: list[Difference] = [
    Difference("random", r"\w exists\(.*\) -> .* error 0 .*", r"\w exists\(.*\) -> .* error -102", READ_NEEDED),
    Difference(
        "random", r"\w checkWatches\(.*\) -> .* error 0", r"\w checkWatches\(.*\) -> .* error -121",
        "3.8 says yes to a watch that only another client has",
    ),
]  # fmt: skip
