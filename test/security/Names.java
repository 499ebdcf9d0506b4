import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import java.util.List;
import java.util.TreeMap;
import javax.security.auth.login.Configuration;
import javax.security.auth.x500.X500Principal;
import org.apache.kafka.common.security.kerberos.KerberosName;
import org.apache.kafka.common.security.kerberos.KerberosShortNamer;
import org.apache.kafka.common.security.oauthbearer.internals.secured.ClaimValidationUtils;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

/** Reads lines of KIND,RULE,NAME with the last two in hex, and prints =HEX or, for an exception, !. */
class Names {
    public static void main(String[] args) throws Exception {
        HexFormat hex = HexFormat.of();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        StringBuilder out = new StringBuilder();
        for (String line; (line = in.readLine()) != null; out.append('\n')) {
            String[] fields = line.split(",", -1);
            try {
                String user = map(fields[0], new String(hex.parseHex(fields[1]), StandardCharsets.UTF_8), hex.parseHex(fields[2]));
                out.append('=').append(hex.formatHex(user.getBytes(StandardCharsets.UTF_8)));
            } catch (Exception e) {
                out.append('!');
            }
        }
        System.out.print(out);
    }

    static String map(String kind, String rule, byte[] bytes) throws Exception {
        String name = new String(bytes, StandardCharsets.UTF_8);
        switch (kind) {
            case "certificate":
                return SslPrincipalMapper.fromRules(rule).getName(name);
            case "kerberos":
                return KerberosShortNamer.fromUnparsedRules("HOME", List.of(rule, "DEFAULT")).shortName(KerberosName.parse(name));
            case "subject":
                return new X500Principal(bytes).getName();
            case "claim":
                return ClaimValidationUtils.validateSubject("sub", name);
            default:
                var parser = Class.forName("org.apache.kafka.common.security.JaasConfig").getConstructor(String.class, String.class);
                parser.setAccessible(true);
                return new TreeMap<>(((Configuration) parser.newInstance("a", name)).getAppConfigurationEntry("a")[0].getOptions()).toString();
        }
    }
}
