import com.eatthepath.pushy.apns.auth.*;
import com.eatthepath.pushy.apns.server.*;
import io.netty.buffer.ByteBuf;
import io.netty.handler.codec.http2.Http2Headers;
import java.io.*;
import java.nio.charset.StandardCharsets;
import java.security.*;
import java.time.Instant;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Pushy's mock of APNs, with the keys and the certificate of the current folder.
 *
 * <p>It reads the commands "install TOKEN" and "uninstall TOKEN", and repeats each when it is done. For each
 * notification, it prints the device's token, the verdict, the type and the payload, with tabs between them.
 */
public class MockApns {
    static final String TEAM = "TEAM123456", KEY = "KEY1234567", TOPIC = "org.example.chat";

    public static void main(String[] arguments) throws Exception {
        var key = ApnsVerificationKey.loadFromPkcs8File(new File("p256.pub"), TEAM, KEY);
        Set<String> devices = ConcurrentHashMap.newKeySet();
        var uninstalled = new ConcurrentHashMap<String, Instant>();
        var validating = new ValidatingPushNotificationHandlerFactory(
            Map.of(TOPIC, devices), uninstalled, Map.of(KEY, key), Map.of(key, Set.of(TOPIC)));
        new MockApnsServerBuilder()
            .setServerCredentials(new File("service.crt"), new File("service.key"), null)
            .setUseAlpn(true)
            .setHandlerFactory(session -> {
                var handler = validating.buildHandler(session);
                return (headers, payload) -> handler.handlePushNotification(signedForPushy(headers, key), payload);
            })
            .setListener(new Printer())
            .build().start(Integer.parseInt(arguments[0])).get();

        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            var words = line.split(" ");
            if (words[0].equals("install")) devices.add(words[1]);
            else uninstalled.put(words[1], Instant.now());
            System.out.println(line);
        });
        System.exit(0);
    }

    /**
     * Pushy wants a signature in DER, and answers 500 to that of RFC 7518 3.4. So the JDK checks the signature, and
     * pushy gets a token of its own making, with the same team, key id and time.
     */
    static Http2Headers signedForPushy(Http2Headers headers, PublicKey key) throws RejectedNotificationException {
        var text = headers.get("authorization").toString().substring("bearer ".length());
        var dot = text.lastIndexOf('.');
        try {
            var signature = Signature.getInstance("SHA256withECDSAinP1363Format");
            signature.initVerify(key);
            signature.update(text.substring(0, dot).getBytes(StandardCharsets.US_ASCII));
            if (!signature.verify(Base64.getUrlDecoder().decode(text.substring(dot + 1)))) {
                throw new RejectedNotificationException(RejectionReason.INVALID_PROVIDER_TOKEN);
            }
            var token = new AuthenticationToken(text);
            var signer = ApnsSigningKey.loadFromPkcs8File(new File("p256.key"), token.getTeamId(), token.getKeyId());
            return headers.set("authorization", "bearer " + new AuthenticationToken(signer, token.getIssuedAt()));
        } catch (GeneralSecurityException | IOException error) {
            throw new IllegalStateException(error);
        }
    }

    static class Printer implements MockApnsServerListener {
        public void handlePushNotificationAccepted(Http2Headers headers, ByteBuf payload) {
            print(headers, "accepted", payload);
        }

        public void handlePushNotificationRejected(Http2Headers headers, ByteBuf payload, RejectionReason why, Instant at) {
            print(headers, why.name(), payload);
        }

        static void print(Http2Headers headers, String verdict, ByteBuf payload) {
            var device = headers.path().toString().substring("/3/device/".length());
            var json = payload.toString(0, payload.writerIndex(), StandardCharsets.UTF_8);
            System.out.println(String.join("\t", device, verdict, headers.get("apns-push-type"), json));
        }
    }
}
