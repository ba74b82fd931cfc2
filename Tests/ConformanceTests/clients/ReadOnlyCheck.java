import java.util.concurrent.LinkedBlockingQueue;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZooKeeper;

/** Reads /conf in read-only mode, waits for a quorum, and writes it. Prints one line for each step. */
public class ReadOnlyCheck {
    public static void main(String[] arguments) throws Exception {
        var events = new LinkedBlockingQueue<WatchedEvent>();
        try (var client = new ZooKeeper(arguments[0], 30_000, events::add, true)) {
            System.out.println(events.take().getState());
            System.out.println(new String(client.getData("/conf", true, null)));
            try {
                client.setData("/conf", new byte[0], -1);
            } catch (KeeperException refusal) {
                System.out.println(refusal.code());
            }
            while (events.take().getState() != KeeperState.SyncConnected) {}
            client.setData("/conf", new byte[0], -1);
            System.out.println(events.take().getType());
        }
    }
}
