/**
 * The feature level: which commands, fields and rules the cluster uses. It is part of the registry's state, so all
 * nodes go over to a new one with the same entry of the log. Nodes of two versions in a row work together at the level
 * of the older one; the level is raised when none of the older ones is left, and never falls.
 *
 * A level is needed by each new command, each new field, and each change in what an existing command does or refuses,
 * since two versions that apply one entry by different rules would drift apart unnoticed. Commands carry the level that
 * they need as their version byte, and stored entries the level at which they were written.
 */
import { assert } from '../base/index.ts';

/** By level, counted from 1, the first version of the program that knows it. A line stays as it is for ever. */
const FIRST_VERSIONS = ['0.1.0', '0.2.0', '0.3.0', '0.4.0'] as const;

export const FIRST_LEVEL = 1;
/** The newest that this program knows. */
export const LATEST_LEVEL = FIRST_VERSIONS.length;

const VERSION = /^(\d+)\.(\d+)\.(\d+)(-?)/;

/** The first version that knows the level. */
export function versionOf(level: number): string {
  const version = FIRST_VERSIONS[level - 1];
  assert(version !== undefined, `level ${level} is one that this program knows`);
  return version;
}

/**
 * Whether a program of this version can work at the level. One that is no version, or comes before a release, counts as
 * older.
 */
export function knowsLevel(version: string, level: number): boolean {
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
