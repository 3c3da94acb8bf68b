import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.regex.Pattern;

/** Answers each line `[operation, request]` with a line of DynamoDB's JSON. A subclass supplies the DAX client. */
abstract class DaxRelay {
    /** Calls a method such as `getItem`, and returns its response as maps and lists. */
    abstract Object call(String method, String requestClass, JsonNode request) throws Exception;

    /** Returns the members `error`, `message` and perhaps `reasons`, or null if this is no error of the service. */
    abstract Map<String, Object> described(Throwable error);

    void serve() throws Exception {
        var json = new ObjectMapper();
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            JsonNode call = json.readTree(line);
            System.out.write(json.writeValueAsBytes(answer(call.get(0).asText(), call.get(1))));
            System.out.println();
        }
        System.exit(0);
    }

    private Object answer(String operation, JsonNode request) throws Exception {
        String method = Pattern.compile("_(.)").matcher(operation).replaceAll(match -> match.group(1).toUpperCase());
        try {
            return call(method, method.substring(0, 1).toUpperCase() + method.substring(1) + "Request", request);
        } catch (InvocationTargetException wrapper) {
            Throwable error = wrapper.getCause();
            Map<String, Object> described = described(error);
            if (described != null) {
                return described;
            }
            error.printStackTrace();
            return Map.of("error", error.getClass().getSimpleName(), "message", error.toString());
        }
    }
}
