/** The figures of a disk cache, as the CLI and the dashboard show them. */

/** Returns the share of hits, or null without reads. */
export function hitRatio(hits: number, misses: number): number | null {
  return hits + misses === 0 ? null : hits / (hits + misses);
}

/** Rounds down, so that only a cache without misses shows 100%. */
export function hitRatioText(hits: number, misses: number): string {
  const ratio = hitRatio(hits, misses);
  return ratio === null ? '-' : `${Math.floor(100 * ratio)}%`;
}
