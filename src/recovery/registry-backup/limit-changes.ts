/** The I/O limits that a backup has changed relative to the recovered state, unless they were changed again since. */
import { isDeepStrictEqual } from 'node:util';
import { supports } from '../../base/index.ts';
import type { Command } from '../../registry/index.ts';
import type { States } from './newer-changes.ts';

type LimitChange = Extract<Command, { type: 'limit' }>;

export function limitChanges({ base, newer, current }: States): LimitChange[] {
  if (!supports(current.level, 'ioLimits')) return [];
  return [...base.records()].flatMap(({ id, limits: before }): LimitChange[] => {
    const [wanted, now] = [newer.byId(id), current.byId(id)];
    if (wanted === null || now === null) return [];
    if (isDeepStrictEqual(wanted.limits, before) || !isDeepStrictEqual(now.limits, before)) return [];
    return [{ type: 'limit', id, iops: 0, bandwidth: 0, burstSeconds: 0, ...wanted.limits }];
  });
}
