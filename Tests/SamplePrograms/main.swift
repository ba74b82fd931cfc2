// Sample applications. A test kills them at random and checks their journals.
//
//   sample-programs jobs|records|settings|scheduler DIRECTORY JOURNAL NAME [NUMBER PORT...]
//   sample-programs jobs|records|settings|scheduler HOST:PORT JOURNAL NAME
//   sample-programs deploys|migrate-records DIRECTORY|HOST:PORT JOURNAL NAME
//   sample-programs bursts DIRECTORY JOURNAL TASKSxWRITESxBYTES
//   sample-programs undo DIRECTORY JOURNAL RECORDSxSECONDS
//   sample-programs backup DIRECTORY JOURNAL FILE
//   sample-programs stores DIRECTORY JOURNAL COUNT
//   sample-programs readers DIRECTORY JOURNAL GENERATIONS
//   sample-programs hold|finalize DIRECTORY JOURNAL NAME [NUMBER PORT...]
//
// With NUMBER and ports, the program runs that replica of a local cluster. Without them, the store is standalone. With
// HOST:PORT, the program is a client. NAME identifies it in the journal. "quit" on standard input shuts it down
// cleanly. If the variable CLIENT_PORT is set, an embedded store serves ZooKeeper clients on that port.

import Aviary
import AviaryClient
import Glibc

let arguments = CommandLine.arguments
guard arguments.count >= 5 else { fatalError("sample-programs PROGRAM DIRECTORY JOURNAL NAME [NUMBER PORT...]") }
let (program, directory, name) = (arguments[1], arguments[2], arguments[4])
let journal = Journal(arguments[3])

if program == "readers" {
    try await Readers.run(in: directory, generationCount: Int(name) ?? 0, journal: journal)
    exit(0)
}

var cluster: ClusterConfiguration?
if arguments.count > 6, let number = Int(arguments[5]) {
    let members = arguments[6...].enumerated().map { index, port in
        ClusterConfiguration.Member(number: index + 1, host: "127.0.0.1", peerPort: Int(port) ?? 0)
    }
    cluster = ClusterConfiguration(replica: number, members: members)
    cluster?.sessionTimeoutMilliseconds = 1_000
}

var options = StoreOptions()
options.clientPort = getenv("CLIENT_PORT").map { atol($0) }
options.holdsUpgrades = getenv("HOLD_UPGRADES") != nil
let store: any TransactionalStore =
    directory.contains(":")
    ? try await ZooKeeperClient.connect(directory)
    : try await MetadataStore.withTimeout(.seconds(getenv("OPEN_SECONDS").map { atol($0) } ?? 3_600)) {
        [cluster, options] in try await MetadataStore.open(directory, cluster: cluster, options: options)
    }
journal.write("open \(name)")
let work = Task {
    switch program {
    case "backup": _ = try await (store as? MetadataStore)?.snapshot(to: name)
    case "bursts": try await Bursts(store: store, journal: journal).run(name)
    case "undo": try await (store as? MetadataStore).map { MistakenDelete(store: $0, journal: journal) }?.run(name)
    case "stores": try await ManyStores(journal: journal).run(count: Int(name) ?? 0)
    case "hold": for await _ in AsyncStream(Void.self, { _ in }) {}
    case "finalize": try await (store as? MetadataStore)?.cluster.finalizeUpgrade()
    case "jobs": try await JobQueue(store, journal, name).run()
    case "records": try await RecordStress(store: store, journal: journal, journalPath: arguments[3], name: name).run()
    case "migrate-records": try await RecordStress.items.migration(to: 2).migrate(in: store)
    case "deploys": try await Deploys(store: store).run()
    case "settings": try await SettingsService(store, journal, name).run()
    case "scheduler": try await Scheduler(store, journal, name).run()
    default: fatalError("there is no program \(program)")
    }
}
let input = Task.detached {
    // That program reads its commands from standard input.
    guard program != "deploys" else { return }
    _ = readLine()
    work.cancel()
}
switch await work.result {
case .success: break
case .failure(let error): if !work.isCancelled { journal.write("failed \(name) \(error)") }
}
do throws(AviaryError) {
    try await store.close()
} catch {
    // The server was unreachable, so the session expires after its timeout.
    // On a full disk, the final checkpoint fails.
    guard error.code == .outcomeUnknown || program == "bursts" && error.code == .stopped else { fatalError("\(error)") }
}
journal.write("closed \(name)")
exit(0)
