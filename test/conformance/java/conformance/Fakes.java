package conformance;

import org.mockito.MockMakers;
import org.mockito.Mockito;
import org.mockito.stubbing.Answer;

/** Stand-ins for the parts of a Kafka server that tests look at. */
final class Fakes {
    /** Returned for a method that Ottla cannot answer, which makes the case not applicable. */
    static final Object UNKNOWN = new Object();

    interface Methods {
        Object call(String name, Object[] args, Class<?> returnType) throws Throwable;
    }

    static <T> T of(Class<T> type, Methods methods) {
        return answering(type, invocation -> {
            String name = invocation.getMethod().getName();
            Object result = name.equals("toString") ? type.getSimpleName()
                : methods.call(name, invocation.getArguments(), invocation.getMethod().getReturnType());
            if (result == UNKNOWN) {
                throw Lane.notApplicable(type.getSimpleName() + "." + name);
            }
            return result;
        });
    }

    static <T> T answering(Class<T> type, Answer<Object> answer) {
        return Mockito.mock(type, Mockito.withSettings().stubOnly().mockMaker(MockMakers.SUBCLASS).defaultAnswer(answer));
    }
}
