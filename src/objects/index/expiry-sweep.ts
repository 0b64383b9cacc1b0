/** Removes the objects whose expiry time has passed. */
import { EXPIRIES, expiriesFrom, type ObjectKey, objectsOf, parseExpiryKey, placeOf } from '../core/keys.ts';
import { objectOf } from '../object-codec.ts';
import type { MaintenanceTask } from './maintenance.ts';
import type { ObjectService } from './object-service.ts';
import { replaceObject } from './replace-object.ts';
import { entryPages } from './scans.ts';

/** Further expired objects of a container are left to the next request, or to the periodic sweep. */
const MAX_REMOVED_FOR_CONTAINER = 1000;

export class ExpirySweep {
  readonly task: MaintenanceTask;
  private readonly service: ObjectService;
  /** The key at which the current pass continues. The keys of skipped objects stay before it. */
  private cursor: Uint8Array = EXPIRIES;

  constructor(service: ObjectService) {
    this.service = service;
    this.task = service.maintenance.task('expiry');
  }

  /** Removes up to `limit` objects. Returns true if the pass has more. */
  async sweep(limit: number): Promise<boolean> {
    const to = expiriesFrom(Math.floor(this.service.options.clock.wallMs() / 1000) + 1);
    const { entries, next } = await this.task.scan({ from: this.cursor, to, limit });
    await this.task.each(entries, ({ key }) => {
      const { seconds, place } = parseExpiryKey(key);
      return this.expire(place, seconds);
    });
    this.cursor = next ?? EXPIRIES;
    return next !== null;
  }

  /** No listing shows expired objects, so they must not prevent the removal of their container. */
  async sweepContainer({ account, container }: Omit<ObjectKey, 'name'>): Promise<void> {
    const wallMs = this.service.options.clock.wallMs();
    let expired = 0;
    for await (const entries of entryPages(this.task, objectsOf(account, container))) {
      const expected = expired + entries.length;
      await this.task.each(entries, async (entry) => {
        const { deleteAt } = objectOf(entry)!;
        if (deleteAt === null || deleteAt * 1000 > wallMs) return;
        await this.expire(placeOf(entry.key), deleteAt);
        expired++;
      });
      // An object that remains prevents the removal anyway.
      if (expired < expected || expired >= MAX_REMOVED_FOR_CONTAINER) return;
    }
  }

  private expire(place: ObjectKey, seconds: number): Promise<void> {
    return this.service.onObject(place, null, [], (step, state) => {
      if (state.before?.deleteAt === seconds) replaceObject(this.service, step, state, null);
    });
  }
}
