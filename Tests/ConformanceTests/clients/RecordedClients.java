import java.net.InetSocketAddress;
import java.util.Collection;
import java.util.List;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.ConnectStringParser;
import org.apache.zookeeper.client.HostProvider;

/**
 * Runs clients and prints their events for support/recorded_clients.py.
 *
 * <p>Arguments: the session timeout and the write interval in milliseconds, then NAME=HOSTS for each client. A name
 * that contains "writer" writes /x, one that contains "holder" creates the ephemeral znode /lock, and others are idle.
 */
public class RecordedClients {
    /** Like the default provider, but without the shuffle, so that the test chooses the first server. */
    static class OrderedHosts implements HostProvider {
        final List<InetSocketAddress> hosts;
        int current = -1, lastConnected = -1;

        OrderedHosts(String list) { hosts = new ConnectStringParser(list).getServerAddresses(); }

        public int size() { return hosts.size(); }

        public InetSocketAddress next(long spinDelay) {
            current = (current + 1) % hosts.size();
            if (current == lastConnected) sleep(spinDelay);
            if (lastConnected < 0) lastConnected = 0;
            return new InetSocketAddress(hosts.get(current).getHostString(), hosts.get(current).getPort());
        }

        public void onConnected() { lastConnected = current; }

        public boolean updateServerList(Collection<InetSocketAddress> list, InetSocketAddress host) { return false; }
    }

    static void sleep(long milliseconds) {
        try {
            Thread.sleep(milliseconds);
        } catch (InterruptedException interruption) {
            Thread.currentThread().interrupt();
        }
    }

    static void record(String name, WatchedEvent event) {
        switch (event.getState()) {
            case SyncConnected -> System.out.println(name + " connected");
            case Disconnected -> System.out.println(name + " disconnected");
            case Expired -> System.out.println(name + " expired");
            case AuthFailed -> System.out.println(name + " refused");
            default -> { }
        }
    }

    static void runSession(String name, String hosts, int timeout, int interval) throws Exception {
        ZooKeeper client = new ZooKeeper(hosts, timeout, event -> record(name, event), false, new OrderedHosts(hosts));
        if (name.contains("holder")) {
            client.create("/lock", null, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.EPHEMERAL);
            System.out.println(name + " wrote");
        }
        for (; client.getState() != ZooKeeper.States.CLOSED; sleep(interval)) {
            if (!name.contains("writer")) continue;
            try {
                client.setData("/x", new byte[1], -1);
                System.out.println(name + " wrote");
            } catch (KeeperException failure) {
                // The failure counts as part of the write pause.
            }
        }
    }

    public static void main(String[] arguments) {
        int timeout = Integer.parseInt(arguments[0]), interval = Integer.parseInt(arguments[1]);
        for (int index = 2; index < arguments.length; index++) {
            String[] client = arguments[index].split("=");
            new Thread(() -> {
                try {
                    while (true) runSession(client[0], client[1], timeout, interval);
                } catch (Exception failure) {
                    failure.printStackTrace();
                    System.exit(1);
                }
            }).start();
        }
    }
}
