/** The I/O limits of a volume. */
import type { Operations, Zod } from '../operation.ts';
import { nameOnly, volumeView } from './volumes.ts';

/** The valid values besides 0. A lower bandwidth is most likely a number whose unit is missing. */
export const LIMIT_RANGES = {
  iops: { min: 1, max: 10_000_000, text: '1 to 10000000' },
  bandwidth: { min: 4096, max: 2 ** 40, text: '4K to 1T bytes per second' },
  burstSeconds: { min: 1, max: 3600, text: '1 to 3600 seconds' },
} as const;

export type LimitName = keyof typeof LIMIT_RANGES;

export function isValidLimit(name: LimitName, value: number): boolean {
  return value === 0 || (value >= LIMIT_RANGES[name].min && value <= LIMIT_RANGES[name].max);
}

const limit = (z: Zod, name: LimitName, meaning: string) =>
  z
    .int()
    .refine((value) => isValidLimit(name, value), `must be 0, or ${LIMIT_RANGES[name].text}`)
    .optional()
    .describe(`${meaning}: ${LIMIT_RANGES[name].text}`);

export const ioLimitOperations = {
  limitVolume: {
    route: 'POST /v1/volumes/:name/limits',
    summary: 'Set the I/O limits of a volume; 0 removes a value, and an omitted one is kept',
    role: 'operator',
    params: nameOnly,
    body: (z) =>
      z.strictObject({
        iops: limit(z, 'iops', 'reads, writes and trims per second'),
        bandwidth: limit(z, 'bandwidth', 'the sum of reads and writes'),
        burstSeconds: limit(z, 'burstSeconds', 'how much unused allowance the volume may save'),
      }),
    response: volumeView,
  },
} as const satisfies Operations;
