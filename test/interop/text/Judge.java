import java.io.*;
import java.net.InetAddress;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.stream.Collectors;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.network.SocketServerConfigs;
import org.apache.kafka.server.authorizer.internals.CidrUtils;
import org.apache.kafka.server.config.AbstractKafkaConfig;
import org.apache.kafka.server.util.Csv;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Reads lines of an operation and two arguments in hex, and prints "=" and each result in hex, or "!" for an error. */
public class Judge {
    static final ConfigDef TOPIC = LogConfig.configDefCopy();

    public static void main(String[] args) throws IOException {
        HexFormat hex = HexFormat.of();
        StringBuilder out = new StringBuilder();
        for (String line : new String(System.in.readAllBytes(), StandardCharsets.UTF_8).split("\n")) {
            String[] f = line.split(" ", -1);
            try {
                String result = judge(f[0], new String(hex.parseHex(f[1]), StandardCharsets.UTF_8), new String(hex.parseHex(f[2]), StandardCharsets.UTF_8));
                out.append("result =").append(hex.formatHex(result.getBytes(StandardCharsets.UTF_8))).append('\n');
            } catch (RuntimeException e) {
                out.append("result !\n");
            }
        }
        System.out.print(out);
    }

    static String judge(String operation, String text, String other) throws IOException {
        switch (operation) {
            case "value":
                ConfigDef.ConfigKey key = AbstractKafkaConfig.CONFIG_DEF.configKeys().getOrDefault(other, TOPIC.configKeys().get(other));
                Object value = new ConfigDef().define(key).parse(Map.of(other, text)).get(other);
                return value instanceof Password p ? p.value() : ConfigDef.convertToString(value, key.type);
            case "name":
                ListenerName name = ListenerName.normalised("a" + text);
                return name.value() + " " + name.configPrefix();
            case "listener":
                Object first = ((List<?>) ConfigDef.parseType("listeners", text + ",B://b:2", ConfigDef.Type.LIST)).get(0);
                var e = SocketServerConfigs.listenerListToEndPoints(List.of((String) first), (ListenerName n) -> SecurityProtocol.SSL).get(0);
                return e.listener() + " " + Objects.toString(e.host(), "") + " " + e.port();
            case "protocol":
                return String.valueOf(Csv.parseCsvMap(text.trim()).entrySet().stream()
                    .collect(Collectors.toMap(m -> ListenerName.normalised(m.getKey()).value(), m -> SecurityProtocol.forName(m.getValue())))
                    .get(other));
            case "variable":
                Properties properties = new Properties();
                properties.load(new ByteArrayInputStream(("key=" + text + "\n").getBytes(StandardCharsets.UTF_8)));
                return properties.getProperty("key");
            case "range":
                CidrUtils.validate(text);
                return "";
            case "host":
                String client = InetAddress.getByName(other).getHostAddress();
                return String.valueOf(text.equals(client) || CidrUtils.isInRange(client, text));
        }
        throw new IOException("unknown operation " + operation);
    }
}
