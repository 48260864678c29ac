/*
 * A log of up to five entries as one number, with an octal digit per entry: its term. The first entry is the lowest
 * digit, so 0211 is a log with two entries of term 1, followed by one of term 2. A primary appends at most one entry
 * at each index, so equal numbers mean equal histories, and the number also stands for the log's last position.
 */
#define LENGTH(log) (((log) > 0) + ((log) > 7) + ((log) > 63) + ((log) > 511) + ((log) > 4095))
#define FIRST_ENTRIES(log, count) ((log) & ((1 << (3 * (count))) - 1))
#define LAST_TERM(log) (((log) << 3) >> (3 * LENGTH(log)))
#define WITH_ENTRY(log, term) ((log) | ((term) << (3 * LENGTH(log))))
#define IS_PREFIX(log, longer) (FIRST_ENTRIES(longer, LENGTH(log)) == (log))

/* Orders logs by the term of their last entry, and then by their length. */
#define POSITION(log) (LAST_TERM(log) * 8 + LENGTH(log))
