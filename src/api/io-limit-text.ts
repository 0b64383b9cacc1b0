/** Parsing of I/O limits, as command-line options and StorageClass parameters give them. */
import { ArchipelagoError } from '../base/index.ts';
import { isValidLimit, LIMIT_RANGES, type LimitName } from './io-limits.ts';

/** The factor of each unit. Kubernetes users write `Mi` for the same power of 1024. */
const UNITS: Record<LimitName, ReadonlyMap<string, number>> = {
  iops: new Map(),
  bandwidth: new Map(
    [...'kmgt'].flatMap((unit, place) => [unit, `${unit}i`].map((name) => [name, 1024 ** (place + 1)] as const)),
  ),
  burstSeconds: new Map(Object.entries({ s: 1, m: 60, h: 3600 })),
};

export const LIMIT_OPTIONS = ['iops', 'bandwidth', 'burst'] as const;

export type LimitTexts = { readonly [Option in (typeof LIMIT_OPTIONS)[number]]?: string };

/** Returns the body for `limitVolume`, or null if no limit is given. `prefix` precedes an option's name in errors. */
export function parseLimits(texts: LimitTexts, prefix: string): Record<LimitName, number | undefined> | null {
  if (LIMIT_OPTIONS.every((option) => texts[option] === undefined)) return null;
  const parse = (name: LimitName, option: keyof LimitTexts, example: string) => {
    const text = texts[option];
    if (text === undefined) return undefined;
    // `--burst 10M` is meant as a size, and must not pass for ten minutes.
    const [, number, unit] = /^(\d+)([a-z]*)$/.exec(name === 'bandwidth' ? text.toLowerCase() : text) ?? [];
    const value = Number(number) * (unit ? Number(UNITS[name].get(unit)) : 1);
    if (isValidLimit(name, value)) return value;
    const message = `${prefix}${option} '${text}' must be 0, or ${LIMIT_RANGES[name].text}`;
    throw new ArchipelagoError('invalid-argument', message, { hint: `write a whole number, such as ${example}` });
  };
  return {
    iops: parse('iops', 'iops', '500'),
    bandwidth: parse('bandwidth', 'bandwidth', '100M'),
    burstSeconds: parse('burstSeconds', 'burst', '30s'),
  };
}
