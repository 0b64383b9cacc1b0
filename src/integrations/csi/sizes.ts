/** Chooses a volume size within a CSI capacity range. */
import { status } from '@grpc/grpc-js';
import { SECTOR_BYTES, sizeProblem } from '../../base/index.ts';
import { StatusError } from './errors.ts';
import type { CapacityRange } from './messages.ts';

export function isInRange(range: CapacityRange | null, sizeBytes: number): boolean {
  return sizeBytes >= (range?.requiredBytes ?? 0) && sizeBytes <= (range?.limitBytes || sizeBytes);
}

/** `defaultBytes` is the size if the request specifies none. */
export function sizeIn(range: CapacityRange | null, defaultBytes: number, minBytes = 0): number {
  const { requiredBytes = 0, limitBytes = 0 } = range ?? {};
  const wanted = Math.max(requiredBytes || Math.min(defaultBytes, limitBytes || defaultBytes), minBytes);
  const size = Math.ceil(wanted / SECTOR_BYTES) * SECTOR_BYTES;
  const problem = sizeProblem(size);
  if (problem !== null) throw new StatusError(status.OUT_OF_RANGE, `a volume of ${size} bytes ${problem.text}`);
  if (limitBytes > 0 && size > limitBytes)
    throw new StatusError(
      status.OUT_OF_RANGE,
      `the volume would have ${size} bytes, but at most ${limitBytes} are allowed`,
    );
  return size;
}
