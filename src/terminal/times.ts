/** Formatting of times and retention periods for people. */
import { DAY_MS } from '../base/index.ts';

const UNITS = Object.entries({ h: 3_600_000, m: 60_000 });

/** Formats a retention exactly, in the form that `trash retention` accepts. */
export function formatRetention(retentionMs: number): string {
  if (retentionMs === 0) return 'off';
  if (retentionMs > DAY_MS && retentionMs % DAY_MS === 0) return `${retentionMs / DAY_MS}d`;
  const [unit, unitMs] = UNITS.find(([, eachMs]) => retentionMs % eachMs === 0) ?? ['s', 1000];
  return `${retentionMs / unitMs}${unit}`;
}

/** Drops the fraction of a second from an ISO 8601 time. */
export function formatTime(time: string): string {
  return time.replace(/\.\d+Z$/, 'Z');
}

/** Like `formatTime` on a terminal. A pipe gets the time unchanged, because scripts read it. */
export function displayTime(time: string): string {
  return process.stdout.isTTY ? formatTime(time) : time;
}
