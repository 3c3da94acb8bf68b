/* The compiled form of item_scan.py: sizes the attributes of an item that are already valid and canonical.
 *
 * It never rejects or rewrites a value. Python handles whatever is not recognized here, and words every error.
 * No Python code runs during a walk, so borrowed references stay valid.
 */
#define Py_LIMITED_API 0x030E0000
#include <Python.h>
#include <string.h>

enum {
    UNKNOWN = -1, /* in place of a size: left to Python */
    /* As in values.py, number.py and item.py. */
    NESTING_MAX = 32,
    NAME_SIZE_MAX = 65535,
    DIGITS_MAX = 38,
    MAGNITUDE_MAX = 125,
    MAGNITUDE_MIN = -130,
    CONTAINER_SIZE = 3,
    ELEMENT_SIZE = 1,
};

static const char DIGITS[] = "0123456789";
static const char BASE64[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

typedef struct {
    const char *bytes; /* UTF-8, followed by a zero byte */
    Py_ssize_t size;   /* UNKNOWN if the object is no valid string */
} Text;

static Py_ssize_t value_size(PyObject *value, int depth);

static Text text_of(PyObject *object) {
    Text text;
    if (PyUnicode_CheckExact(object)) {
        text.bytes = PyUnicode_AsUTF8AndSize(object, &text.size);
        if (text.bytes != NULL) return text;
        PyErr_Clear();
    }
    return (Text){"", UNKNOWN};
}

static int equals(Text text, const char *other) {
    return text.size == (Py_ssize_t)strlen(other) && strcmp(text.bytes, other) == 0;
}

static Py_ssize_t number_size(Text text) {
    if (text.size < 1) return UNKNOWN;
    const int negative = text.bytes[0] == '-';
    const char *whole = text.bytes + negative, *end = text.bytes + text.size;
    Py_ssize_t before = strspn(whole, DIGITS), after = 0;
    if (before == 0 || before > MAGNITUDE_MAX + 1 || (before > 1 && whole[0] == '0')) return UNKNOWN;
    if (whole + before == end) {
        while (before > 0 && whole[before - 1] == '0') before--;
        if (negative && before == 0) return UNKNOWN;
    } else {
        const char *fraction = whole + before + 1;
        after = strspn(fraction, DIGITS);
        if (whole[before] != '.' || after == 0 || fraction + after != end || end[-1] == '0') return UNKNOWN;
        if (whole[0] == '0') {
            const Py_ssize_t zeros = strspn(fraction, "0");
            if (-zeros - 1 < MAGNITUDE_MIN) return UNKNOWN;
            before = 0;
            after -= zeros;
        }
    }
    if (before + after > DIGITS_MAX) return UNKNOWN;
    return 1 + (before + 1) / 2 + (after + 1) / 2 + negative;
}

static Py_ssize_t binary_size(Text text) {
    if (text.size == UNKNOWN || text.size % 4 != 0) return UNKNOWN;
    const Py_ssize_t letters = strspn(text.bytes, BASE64), padding = strspn(text.bytes + letters, "=");
    if (padding > 2 || letters + padding != text.size) return UNKNOWN;
    /* Each "=" leaves two bits of the last letter unused. They must be zero. */
    if (padding > 0 && (strchr(BASE64, text.bytes[letters - 1]) - BASE64) % (1 << 2 * padding) != 0) return UNKNOWN;
    return text.size / 4 * 3 - padding;
}

static Py_ssize_t string_size(Text text) { return text.size; }

/* The orders of the members of sets, as in values.py. Each takes valid members, and is negative if `a` comes first. */

static int string_order(Text a, Text b) {
    const int order = memcmp(a.bytes, b.bytes, a.size < b.size ? a.size : b.size);
    return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

static int number_order(Text a, Text b) {
    const int a_negative = a.bytes[0] == '-', b_negative = b.bytes[0] == '-';
    if (a_negative != b_negative) return b_negative - a_negative;
    const int longer = (int)strcspn(a.bytes, ".") - (int)strcspn(b.bytes, ".");
    const int order = longer != 0 ? longer : string_order(a, b);
    return a_negative ? -order : order;
}

static int binary_order(Text a, Text b) {
    const size_t a_letters = strcspn(a.bytes, "="), b_letters = strcspn(b.bytes, "=");
    for (size_t at = 0; at < a_letters && at < b_letters; at++) {
        if (a.bytes[at] != b.bytes[at]) return (int)(strchr(BASE64, a.bytes[at]) - strchr(BASE64, b.bytes[at]));
    }
    return (a_letters > b_letters) - (a_letters < b_letters);
}

/* Only a set whose members ascend is canonical. Python sorts the others, or reports their duplicates. */
static Py_ssize_t set_size(PyObject *members, Py_ssize_t (*member_size)(Text), int (*order)(Text, Text)) {
    if (!PyList_CheckExact(members) || PyList_Size(members) == 0) return UNKNOWN;
    Py_ssize_t total = 0;
    Text previous = {"", 0};
    for (Py_ssize_t index = 0; index < PyList_Size(members); index++) {
        const Text member = text_of(PyList_GetItem(members, index));
        const Py_ssize_t size = member_size(member);
        if (size == UNKNOWN || (index > 0 && order(previous, member) >= 0)) return UNKNOWN;
        total += size;
        previous = member;
    }
    return total;
}

static Py_ssize_t attribute_size(PyObject *name, PyObject *value, int depth) {
    const Py_ssize_t of_name = text_of(name).size;
    if (of_name < 1 || of_name > NAME_SIZE_MAX) return UNKNOWN;
    const Py_ssize_t of_value = value_size(value, depth);
    return of_value == UNKNOWN ? UNKNOWN : of_name + of_value;
}

static Py_ssize_t list_size(PyObject *list, int depth) {
    if (!PyList_CheckExact(list)) return UNKNOWN;
    Py_ssize_t total = CONTAINER_SIZE;
    for (Py_ssize_t index = 0; index < PyList_Size(list); index++) {
        const Py_ssize_t size = value_size(PyList_GetItem(list, index), depth + 1);
        if (size == UNKNOWN) return UNKNOWN;
        total += ELEMENT_SIZE + size;
    }
    return total;
}

static Py_ssize_t map_size(PyObject *map, int depth) {
    if (!PyDict_CheckExact(map)) return UNKNOWN;
    PyObject *name, *value;
    Py_ssize_t total = CONTAINER_SIZE, position = 0;
    while (PyDict_Next(map, &position, &name, &value)) {
        const Py_ssize_t size = attribute_size(name, value, depth + 1);
        if (size == UNKNOWN) return UNKNOWN;
        total += ELEMENT_SIZE + size;
    }
    return total;
}

static Py_ssize_t value_size(PyObject *value, int depth) {
    if (depth > NESTING_MAX || !PyDict_CheckExact(value) || PyDict_Size(value) != 1) return UNKNOWN;
    PyObject *tag, *content;
    Py_ssize_t position = 0;
    PyDict_Next(value, &position, &tag, &content);
    const Text kind = text_of(tag);
    if (equals(kind, "S")) return text_of(content).size;
    if (equals(kind, "N")) return number_size(text_of(content));
    if (equals(kind, "B")) return binary_size(text_of(content));
    if (equals(kind, "BOOL")) return PyBool_Check(content) ? 1 : UNKNOWN;
    if (equals(kind, "NULL")) return content == Py_True ? 1 : UNKNOWN;
    if (equals(kind, "L")) return list_size(content, depth);
    if (equals(kind, "M")) return map_size(content, depth);
    if (equals(kind, "SS")) return set_size(content, string_size, string_order);
    if (equals(kind, "NS")) return set_size(content, number_size, number_order);
    if (equals(kind, "BS")) return set_size(content, binary_size, binary_order);
    return UNKNOWN;
}

static PyObject *scan_item(PyObject *Py_UNUSED(module), PyObject *arguments) {
    PyObject *item;
    unsigned char depth = 1;
    if (!PyArg_ParseTuple(arguments, "O|b:scan_item", &item, &depth)) return NULL;
    if (!PyDict_CheckExact(item)) return Py_BuildValue("iO", 0, item);
    PyObject *name, *value, *rest = PyDict_New();
    if (rest == NULL) return NULL;
    Py_ssize_t total = 0, position = 0;
    while (PyDict_Next(item, &position, &name, &value)) {
        const Py_ssize_t size = attribute_size(name, value, depth);
        if (size != UNKNOWN) {
            total += size;
        } else if (PyDict_SetItem(rest, name, value) < 0) {
            Py_DECREF(rest);
            return NULL;
        }
    }
    return Py_BuildValue("nN", total, rest);
}

static PyMethodDef methods[] = {{"scan_item", scan_item, METH_VARARGS, "See item_scan.py."}, {NULL, NULL, 0, NULL}};
static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "_item_scan", .m_methods = methods};

PyMODINIT_FUNC PyInit__item_scan(void) { return PyModuleDef_Init(&definition); }
