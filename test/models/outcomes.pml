/*
 * Two special assertions, which spin.ts tells from a broken invariant by the name of their variable.
 */
hidden byte isGoalReached, isWithinBounds;

/* Ends the search of a REACH_ case, which proves that the bounds leave room for some scenario. */
#define GOAL(condition) \
  isGoalReached = (condition); \
  assert(!isGoalReached)

/* Ends the search as unfinished if the parameters are too large for the model's variables. */
#define REQUIRE_BOUND(condition) \
  isWithinBounds = (condition); \
  assert(isWithinBounds)
