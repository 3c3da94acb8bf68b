import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import software.amazon.awssdk.auth.credentials.EnvironmentVariableCredentialsProvider;
import software.amazon.awssdk.awscore.exception.AwsServiceException;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.core.SdkField;
import software.amazon.awssdk.core.SdkPojo;
import software.amazon.awssdk.core.traits.ListTrait;
import software.amazon.awssdk.core.traits.MapTrait;
import software.amazon.awssdk.core.util.SdkAutoConstructList;
import software.amazon.awssdk.core.util.SdkAutoConstructMap;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.dynamodb.DynamoDbClient;
import software.amazon.awssdk.services.dynamodb.model.TransactionCanceledException;
import software.amazon.awssdk.utils.builder.Buildable;
import software.amazon.dax.ClusterDaxClient;
import software.amazon.dax.Configuration;

/** AWS's DAX client for version 2 of the SDK. The argument is the cache's URL. */
public class DaxRelay2 extends DaxRelay {
    private static final ObjectMapper JSON = new ObjectMapper();
    private final DynamoDbClient dax;

    DaxRelay2(String url) throws Exception {
        var settings = Configuration.builder()
                .url(url)
                .region(Region.US_EAST_1)
                .credentialsProvider(EnvironmentVariableCredentialsProvider.create())
                .connectTimeoutMillis(20_000) // both default to 1 s, which a busy machine exceeds
                .requestTimeoutMillis(20_000);
        dax = ClusterDaxClient.builder().overrideConfiguration(settings.build()).build();
    }

    public static void main(String[] arguments) throws Exception {
        new DaxRelay2(arguments[0]).serve();
    }

    @Override
    Object call(String method, String requestClass, JsonNode request) throws Exception {
        Class<?> type = Class.forName("software.amazon.awssdk.services.dynamodb.model." + requestClass);
        Object built = built((SdkPojo) type.getMethod("builder").invoke(null), request);
        return plain(DynamoDbClient.class.getMethod(method, type).invoke(dax, built));
    }

    @Override
    Map<String, Object> described(Throwable error) {
        if (!(error instanceof AwsServiceException refusal) || refusal.awsErrorDetails() == null) {
            return null;
        }
        var members = new HashMap<String, Object>();
        members.put("error", refusal.awsErrorDetails().errorCode());
        members.put("message", refusal.awsErrorDetails().errorMessage());
        if (error instanceof TransactionCanceledException cancelled) {
            members.put("reasons", plain(cancelled.cancellationReasons()));
        }
        return members;
    }

    private static Object built(SdkPojo builder, JsonNode members) {
        for (SdkField<?> field : builder.sdkFields()) {
            if (members.has(field.locationName())) {
                field.set(builder, valueOf(field, members.get(field.locationName())));
            }
        }
        return ((Buildable) builder).build();
    }

    private static Object valueOf(SdkField<?> field, JsonNode json) {
        Class<?> type = field.marshallingType().getTargetClass();
        if (type == SdkPojo.class) {
            return built(field.constructor().get(), json);
        }
        if (type == SdkBytes.class) {
            return SdkBytes.fromByteArray(Base64.getDecoder().decode(json.asText()));
        }
        if (type == List.class) {
            var members = new ArrayList<>();
            json.forEach(member -> members.add(valueOf(field.getTrait(ListTrait.class).memberFieldInfo(), member)));
            return members;
        }
        if (type == Map.class) {
            SdkField<?> kind = field.getTrait(MapTrait.class).valueFieldInfo();
            var members = new LinkedHashMap<String, Object>();
            json.fieldNames().forEachRemaining(name -> members.put(name, valueOf(kind, json.get(name))));
            return members;
        }
        return JSON.convertValue(json, type);
    }

    /** Turns the SDK's objects into maps and lists. A member that was never set becomes null. */
    private static Object plain(Object value) {
        if (value instanceof SdkAutoConstructList || value instanceof SdkAutoConstructMap) {
            return null;
        }
        if (value instanceof List<?> list) {
            return list.stream().map(DaxRelay2::plain).toList();
        }
        var members = new HashMap<Object, Object>();
        if (value instanceof SdkPojo pojo) {
            pojo.sdkFields().forEach(field -> members.put(field.locationName(), plain(field.getValueOrDefault(pojo))));
            return members;
        }
        if (value instanceof Map<?, ?> map) {
            map.forEach((name, member) -> members.put(name, plain(member)));
            return members;
        }
        return value instanceof SdkBytes bytes ? bytes.asByteArray() : value;
    }
}
