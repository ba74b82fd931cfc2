import java.io.*;
import java.net.Socket;
import java.util.*;
import org.apache.jute.*;
import org.apache.zookeeper.ZooDefs.OpCode;
import org.apache.zookeeper.data.Stat;
import org.apache.zookeeper.proto.*;
import org.apache.zookeeper.server.*;
import org.apache.zookeeper.server.persistence.FileTxnSnapLog;

/**
 * Loads a dataDir with ZooKeeper's own code, and compares the data, ACL and Stat of each znode with the responses of the
 * server on a port. Prints the paths that differ, and then the number of znodes.
 */
public class CompareTrees {
    static DataOutputStream output;
    static DataInputStream input;

    public static void main(String[] arguments) throws Exception {
        System.setProperty("zookeeper.extendedTypesEnabled", "true");
        var database = new ZKDatabase(new FileTxnSnapLog(new File(arguments[0]), new File(arguments[0])));
        database.loadDataBase();
        var tree = database.getDataTree();
        var socket = new Socket("127.0.0.1", Integer.parseInt(arguments[1]));
        socket.setTcpNoDelay(true);
        output = new DataOutputStream(new BufferedOutputStream(socket.getOutputStream(), 1 << 16));
        input = new DataInputStream(new BufferedInputStream(socket.getInputStream(), 1 << 16));
        var connect = new ConnectRequest();
        connect.setTimeOut(180_000);
        connect.setPasswd(new byte[16]);
        send(connect);
        receive();
        var waiting = new ArrayDeque<>(List.of("/"));
        var count = 0;
        while (!waiting.isEmpty()) {
            var batch = new ArrayList<String>();
            while (batch.size() < 500 && !waiting.isEmpty()) {
                var path = waiting.pop();
                batch.add(path);
                for (var name : tree.getNode(path).getChildren()) waiting.push((path.equals("/") ? "" : path) + "/" + name);
                send(new RequestHeader(++count, OpCode.getData), new GetDataRequest(path, false));
                send(new RequestHeader(count, OpCode.getACL), new GetACLRequest(path));
            }
            for (var path : batch) {
                var stat = new Stat();
                var acl = new GetACLResponse(tree.getACL(path, stat), stat);
                if (!(isNext(new GetDataResponse(tree.getNode(path).getData(), stat)) & isNext(acl))) System.out.println(path);
            }
        }
        System.out.println(count);
        System.exit(0);
    }

    static boolean isNext(org.apache.jute.Record body) throws IOException {
        byte[] response = receive(), expected = encode(body);
        return Arrays.equals(response, 16, response.length, expected, 0, expected.length);
    }

    static final ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    static final BinaryOutputArchive archive = BinaryOutputArchive.getArchive(bytes);

    static byte[] encode(org.apache.jute.Record... records) throws IOException {
        bytes.reset();
        for (var record : records) record.serialize(archive, "");
        return bytes.toByteArray();
    }

    static void send(org.apache.jute.Record... records) throws IOException {
        var frame = encode(records);
        output.writeInt(frame.length);
        output.write(frame);
    }

    static byte[] receive() throws IOException {
        output.flush();
        var frame = new byte[input.readInt()];
        input.readFully(frame);
        return frame;
    }
}
