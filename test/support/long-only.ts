/**
 * Keeps a variant or a rare case out of CI, but beside the scenario whose setup it shares. The long tier runs every file
 * that imports this module. No other test may depend on the effects of such a test.
 *
 *     longOnly(it)('survives a second kill', async () => …);
 */
export const IS_LONG_TIER = process.env['ARCHIPELAGO_TEST_TIER'] === 'long';

/** The other tiers do not declare the test or suite at all, because CI fails on a skipped one. */
export function longOnly<Declare extends (...args: never[]) => unknown>(declare: Declare): Declare {
  return IS_LONG_TIER ? declare : ((() => undefined) as Declare);
}

/** Returns the number of runs of an expensive property or simulation. CI has a quarter of them. */
export const runsInTier = (inLongTier: number): number => (IS_LONG_TIER ? inLongTier : Math.ceil(inLongTier / 4));
