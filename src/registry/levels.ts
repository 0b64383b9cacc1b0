/**
 * The feature level determines which commands, fields and rules the cluster uses. It is registry state, so all nodes
 * switch at the same log entry. During a rolling upgrade, two consecutive versions work together at the older one's
 * level. The level is raised when no older node is left, and never decreases. No node serves below the floor (ADR 73),
 * but the registry keeps the rules of all levels, because it must replay every stored log.
 *
 * Every new command, new field and change in an existing command's behaviour requires a new level. Otherwise two
 * versions would apply one entry differently and diverge silently. A command's version byte is the level it requires. A
 * stored entry's version byte is the level at which it was written.
 */
import { assert } from '../base/index.ts';

/** The first program version that supports each level, starting at level 1. Existing entries must never change. */
const FIRST_VERSIONS = ['0.1.0', '0.2.0', '0.3.0', '0.4.0', '0.5.0', '0.6.0', '0.7.0', '0.8.0'] as const;

export const FIRST_LEVEL = 1;
/** The lowest level at which this program serves. A node raises an older cluster to it first. */
export const FLOOR_LEVEL = 7;
/** The highest level that this program supports. */
export const LATEST_LEVEL = FIRST_VERSIONS.length;

const VERSION = /^(\d+)\.(\d+)\.(\d+)(-?)/;

/** Returns the first version that supports the level. */
export function versionOf(level: number): string {
  const version = FIRST_VERSIONS[level - 1];
  assert(version !== undefined, `this program supports level ${level}`);
  return version;
}

/**
 * Returns true if a program version supports the level. An unparsable version counts as older, and so does a prerelease
 * of the level's first version.
 */
export function supportsLevel(version: string, level: number): boolean {
  const has = VERSION.exec(version);
  const needs = VERSION.exec(versionOf(level));
  assert(needs !== null, 'the versions of levels can be compared');
  if (has === null) return false;
  for (const part of [1, 2, 3]) {
    const difference = Number(has[part]) - Number(needs[part]);
    if (difference !== 0) return difference > 0;
  }
  return has[4] === '';
}
