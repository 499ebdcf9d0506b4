#!/bin/sh -e
# Writes the stores of stores_test.go into the current directory, and prints whom Java trusts in each.
# Usage: make_stores.sh BCPROV_JAR
out=$PWD
cd "$(mktemp -d)"
K="keytool -J-XX:TieredStopAtLevel=1 -noprompt -storepass secret"
new() { openssl req -x509 -noenc -days 36500 -newkey ec -pkeyopt "ec_paramgen_curve:${4:-P-256}" -subj "/CN=$1" -keyout "$1.key" -out "$1.pem" $2 $3; }
new ca; new other; new brainpool "" "" brainpoolP256r1; new node "-CA ca.pem" "-CAkey ca.key"
cat ca.pem other.pem >bundle.pem
export12="openssl pkcs12 -export -name node -inkey node.key -in node.pem -passout pass:secret"
$export12 -certfile bundle.pem -out "$out/bundled.p12"
$export12 -nomac -certpbe aes-256-cbc -out "$out/no_mac.p12"
$export12 -out "$out/imported.p12"
$K -importcert -file ca.pem -keystore "$out/imported.p12"
$K -importcert -alias brainpool -file brainpool.pem -keystore "$out/brainpool.p12"
$K -importcert -file ca.pem -keystore "$out/brainpool.p12"
$K -importkeystore -srckeystore "$out/no_mac.p12" -srcstorepass secret -destkeystore "$out/spare_dsa.jks" -deststoretype JKS
$K -genkeypair -alias a -keyalg DSA -dname CN=dsa -validity 36500 -keypass secret -keystore "$out/spare_dsa.jks"
cat >Make.java <<'JAVA'
import java.io.*;
import java.security.*;
import javax.net.ssl.*;

class Make {
    public static void main(String[] args) throws Exception {
        char[] secret = "secret".toCharArray();
        KeyStore source = KeyStore.getInstance(new File(args[0], "bundled.p12"), secret);
        for (String name : new String[] {"bouncy_castle.p12", "key_password.p12"}) {
            boolean bc = name.startsWith("bouncy");
            KeyStore store = bc ? KeyStore.getInstance("PKCS12", new org.bouncycastle.jce.provider.BouncyCastleProvider()) : KeyStore.getInstance("PKCS12");
            store.load(null, null);
            store.setKeyEntry("node", source.getKey("node", secret), bc ? secret : "key secret".toCharArray(), source.getCertificateChain("node"));
            try (OutputStream file = new FileOutputStream(new File(args[0], name))) { store.store(file, secret); }
        }
        for (File file : new File(args[0]).listFiles((dir, name) -> name.matches(".*(p12|jks)"))) {
            TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
            factory.init(KeyStore.getInstance(file, secret));
            for (var c : ((X509TrustManager) factory.getTrustManagers()[0]).getAcceptedIssuers())
                System.out.println(file.getName() + " " + c.getSubjectX500Principal());
        }
    }
}
JAVA
java -cp "$1" Make.java "$out"
