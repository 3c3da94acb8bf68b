import com.amazon.dax.client.dynamodbv2.AmazonDaxClientBuilder;
import com.amazon.dax.client.dynamodbv2.ClientConfig;
import com.amazonaws.AmazonServiceException;
import com.amazonaws.auth.EnvironmentVariableCredentialsProvider;
import com.amazonaws.services.dynamodbv2.AmazonDynamoDB;
import com.amazonaws.services.dynamodbv2.model.TransactionCanceledException;
import com.fasterxml.jackson.annotation.JsonAutoDetect.Visibility;
import com.fasterxml.jackson.annotation.PropertyAccessor;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/** AWS's DAX client for version 1 of the SDK. The argument is the cache's URL. */
public class DaxRelay1 extends DaxRelay {
    private final ObjectMapper fields = new ObjectMapper()
            .setVisibility(PropertyAccessor.ALL, Visibility.NONE)
            .setVisibility(PropertyAccessor.FIELD, Visibility.ANY)
            .setPropertyNamingStrategy(new MemberNames());
    private final AmazonDynamoDB dax;

    DaxRelay1(String url) {
        var settings = new ClientConfig()
                .withConnectTimeout(20, TimeUnit.SECONDS) // both default to 1 s, which a busy machine exceeds
                .withHealthCheckTimeout(20, TimeUnit.SECONDS);
        dax = AmazonDaxClientBuilder.standard()
                .withClientConfiguration(settings)
                .withRegion("us-east-1")
                .withEndpointConfiguration(url)
                .withCredentials(new EnvironmentVariableCredentialsProvider())
                .build();
    }

    public static void main(String[] arguments) throws Exception {
        new DaxRelay1(arguments[0]).serve();
    }

    @Override
    Object call(String method, String requestClass, JsonNode request) throws Exception {
        Class<?> type = Class.forName("com.amazonaws.services.dynamodbv2.model." + requestClass);
        Object result = AmazonDynamoDB.class.getMethod(method, type).invoke(dax, fields.treeToValue(request, type));
        return fields.<ObjectNode>valueToTree(result).without(List.of("SdkResponseMetadata", "SdkHttpMetadata"));
    }

    @Override
    Map<String, Object> described(Throwable error) {
        if (!(error instanceof AmazonServiceException refusal)) {
            return null;
        }
        var members = new HashMap<String, Object>();
        members.put("error", refusal.getErrorCode());
        members.put("message", refusal.getErrorMessage());
        if (error instanceof TransactionCanceledException cancelled) {
            members.put("reasons", fields.valueToTree(cancelled.getCancellationReasons()));
        }
        return members;
    }

    /** The SDK's fields have DynamoDB's names, except for the first letter and for NULL. */
    private static class MemberNames extends PropertyNamingStrategies.UpperCamelCaseStrategy {
        @Override
        public String translate(String field) {
            return field.equals("nULLValue") ? "NULL" : super.translate(field);
        }
    }
}
