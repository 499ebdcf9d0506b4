package conformance;

import java.io.Closeable;
import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.SaslAuthenticateRequest;
import org.apache.kafka.common.requests.SaslHandshakeRequest;

/** Logs plaintext clients in with SASL PLAIN. It replaces the Java principal builder of the authorizer tests. */
final class LoginRelay implements Closeable {
    static final String JAAS = "org.apache.kafka.common.security.plain.PlainLoginModule required user_client=\"secret\";";

    private final ServerSocket listener;

    LoginRelay(int port, int brokerPort) throws IOException {
        listener = new ServerSocket(port, 50, InetAddress.getLoopbackAddress());
        Lane.background(() -> {
            while (true) {
                Socket client = listener.accept();
                Lane.background(() -> relay(client, brokerPort));
            }
        });
    }

    private static long relay(Socket client, int brokerPort) throws IOException {
        try (client; Socket broker = new Socket(InetAddress.getLoopbackAddress(), brokerPort)) {
            client.setTcpNoDelay(true);
            broker.setTcpNoDelay(true);
            byte[] credentials = "\0client\0secret".getBytes(StandardCharsets.UTF_8);
            exchange(broker, new SaslHandshakeRequest(new SaslHandshakeRequestData().setMechanism("PLAIN"), (short) 1));
            exchange(broker, new SaslAuthenticateRequest(new SaslAuthenticateRequestData().setAuthBytes(credentials), (short) 0));
            Lane.background(() -> {
                try (client; broker) {
                    return broker.getInputStream().transferTo(client.getOutputStream());
                }
            });
            return client.getInputStream().transferTo(broker.getOutputStream());
        }
    }

    private static void exchange(Socket broker, AbstractRequest request) throws IOException {
        ByteBuffer body = request.serializeWithHeader(new RequestHeader(request.apiKey(), request.version(), "relay", 0));
        broker.getOutputStream().write(ByteBuffer.allocate(4 + body.remaining()).putInt(body.remaining()).put(body).array());
        DataInputStream in = new DataInputStream(broker.getInputStream());
        in.readNBytes(in.readInt());
    }

    @Override
    public void close() throws IOException {
        listener.close();
    }
}
