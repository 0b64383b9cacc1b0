/** Parsing of I/O limits, as command-line options and StorageClass parameters give them. */
import { ArchipelagoError } from '../../base/index.ts';
import { isValidLimit, LIMIT_RANGES, type LimitName } from '../volumes/io-limits.ts';
import { parseArgument } from './arguments.ts';
import { isNoLimit, parseBandwidth, parseCount, parseDuration } from './quantities.ts';

const PARSERS: Record<LimitName, (text: string) => number> = {
  iops: (text) => parseCount(text.replace(/ ?IOPS$/i, '')),
  bandwidth: parseBandwidth,
  burstSeconds: (text) => parseDuration(text, 's') / 1000,
};

export const LIMIT_OPTIONS = ['iops', 'bandwidth', 'burst'] as const;

export type LimitTexts = { readonly [Option in (typeof LIMIT_OPTIONS)[number]]?: string };

/** Returns the body for `limitVolume`, or null if no limit is given. `prefix` precedes an option's name in errors. */
export function parseLimits(texts: LimitTexts, prefix: string): Record<LimitName, number | undefined> | null {
  if (LIMIT_OPTIONS.every((option) => texts[option] === undefined)) return null;
  const parse = (name: LimitName, option: keyof LimitTexts, example: string) => {
    const text = texts[option];
    if (text === undefined) return undefined;
    const value = isNoLimit(text) ? 0 : parseArgument(prefix + option, text, PARSERS[name]);
    if (Number.isInteger(value) && isValidLimit(name, value)) return value;
    const message = `${prefix}${option} '${text}' must be 0, or ${LIMIT_RANGES[name].text}`;
    throw new ArchipelagoError('invalid-argument', message, { hint: `write a whole number, such as ${example}` });
  };
  return {
    iops: parse('iops', 'iops', '500'),
    bandwidth: parse('bandwidth', 'bandwidth', '100M'),
    burstSeconds: parse('burstSeconds', 'burst', '30s'),
  };
}
