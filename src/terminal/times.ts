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

/** 45 s, 90 min, 5 h 20 min, 2 days 1 h */
export function formatLag(seconds: number): string {
  const minutes = Math.round(seconds / 60);
  const hours = Math.floor(minutes / 60);
  if (seconds < 120) return `${seconds} s`;
  if (hours < 2) return `${minutes} min`;
  const [whole, rest, unit] =
    hours < 48 ? [`${hours} h`, minutes % 60, 'min'] : [`${Math.floor(hours / 24)} days`, hours % 24, 'h'];
  return rest === 0 ? whole : `${whole} ${rest} ${unit}`;
}

/** Drops the fraction of a second from an ISO 8601 time. */
export function formatTime(time: string): string {
  return time.replace(/\.\d+Z$/, 'Z');
}

/** Like `formatTime` on a terminal. A pipe gets the time unchanged, because scripts read it. */
export function displayTime(time: string): string {
  return process.stdout.isTTY ? formatTime(time) : time;
}
