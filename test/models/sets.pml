/*
 * Small sets as bit masks. Element n is bit n.
 */
#define SINGLETON(element) (1 << (element))
#define HAS(set, element) (((set) >> (element)) & 1)
#define IS_SUBSET(set, superset) (((set) & ~(superset)) == 0)

/* Counts the elements 0 to 9. */
#define COUNT(set) \
  (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3) + HAS(set, 4) + \
   HAS(set, 5) + HAS(set, 6) + HAS(set, 7) + HAS(set, 8) + HAS(set, 9))

#define IS_MAJORITY(set, voters) (2 * COUNT((set) & (voters)) > COUNT(voters))

#define MAX(a, b) ((a) > (b) -> (a) : (b))
