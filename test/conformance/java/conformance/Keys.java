package conformance;

import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.NoSuchAlgorithmException;
import java.util.ArrayList;
import java.util.List;

/** Reuses RSA keys between tests, which would otherwise spend most of their CPU time on making them. */
public final class Keys {
    /** More than one test needs, so that its keys differ. */
    private static final int POOL_SIZE = 16;
    private static final List<KeyPair> POOL = new ArrayList<>();

    public static synchronized KeyPair next() throws NoSuchAlgorithmException {
        int index = Lane.current().keysUsed.getAndIncrement() % POOL_SIZE;
        while (POOL.size() <= index) {
            KeyPairGenerator generator = KeyPairGenerator.getInstance("RSA");
            generator.initialize(2048);
            POOL.add(generator.generateKeyPair());
        }
        return POOL.get(index);
    }
}
