/**
 * Object lock, with the rules of S3. A version is locked while it has a legal hold, or a retention that has not ended.
 * A container with object lock always has versioning enabled, so overwriting or deleting a name removes no version.
 */
import { DAY_MS } from '../../base/index.ts';
import type { ObjectAttributes, Retention } from './attributes.ts';

export interface LockConfiguration {
  readonly defaultRetention?: {
    readonly mode: Retention['mode'];
    readonly unit: keyof typeof MAX_RETENTION;
    readonly count: number;
  };
}

/** The longest default retention. */
export const MAX_RETENTION = { days: 36_500, years: 100 } as const;

/** Whether the attributes can only have been set in a container with object lock. */
export const usesLock = (attributes: ObjectAttributes | undefined): boolean =>
  attributes?.retention !== undefined || attributes?.hasLegalHold === true;

/** Returns the retention unless it has ended. */
export function activeRetention(attributes: ObjectAttributes | undefined, wallMs: number): Retention | undefined {
  const retention = attributes?.retention;
  return retention !== undefined && retention.untilMs > wallMs ? retention : undefined;
}

export function isLocked(
  attributes: ObjectAttributes | undefined,
  wallMs: number,
  bypassesGovernance = false,
): boolean {
  return attributes?.hasLegalHold === true || weakensRetention(attributes, undefined, wallMs, bypassesGovernance);
}

/** Whether a change to `after` shortens an active retention, removes it or changes its mode, without the right to. */
export function weakensRetention(
  before: ObjectAttributes | undefined,
  after: Retention | undefined,
  wallMs: number,
  bypassesGovernance = false,
): boolean {
  const active = activeRetention(before, wallMs);
  if (active === undefined || (bypassesGovernance && active.mode === 'GOVERNANCE')) return false;
  return after?.mode !== active.mode || after.untilMs < active.untilMs;
}

/** Returns the retention of a version that is created at `wallMs` without one. */
export function defaultRetentionAt({ defaultRetention }: LockConfiguration, wallMs: number): Retention | undefined {
  if (defaultRetention === undefined) return undefined;
  const { mode, unit, count } = defaultRetention;
  if (unit === 'days') return { mode, untilMs: wallMs + count * DAY_MS };
  const date = new Date(wallMs);
  return { mode, untilMs: date.setUTCFullYear(date.getUTCFullYear() + count) };
}
