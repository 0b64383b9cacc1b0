/** Removes the objects whose expiry time has passed. */
import { EXPIRIES, expiriesFrom, type ObjectKey, parseExpiryKey } from '../core/keys.ts';
import type { MaintenanceTask } from './maintenance.ts';
import type { ObjectService } from './object-service.ts';
import { replaceObject } from './replace-object.ts';

/** A larger backlog is left to the periodic sweep. */
const MAX_SCANNED_FOR_CONTAINER = 1000;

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
    const { entries, next } = await this.scanDue(this.cursor, limit);
    await this.task.each(entries, ({ key }) => this.expire(key));
    this.cursor = next ?? EXPIRIES;
    return next !== null;
  }

  /** No listing shows expired objects, so they must not prevent the removal of their container. */
  async sweepContainer({ account, container }: Omit<ObjectKey, 'name'>): Promise<void> {
    const { entries } = await this.scanDue(EXPIRIES, MAX_SCANNED_FOR_CONTAINER);
    const own = entries.filter(({ key }) => {
      const { place } = parseExpiryKey(key);
      return place.account === account && place.container === container;
    });
    await this.task.each(own, ({ key }) => this.expire(key));
  }

  private scanDue(from: Uint8Array, limit: number) {
    const to = expiriesFrom(Math.floor(this.service.options.clock.wallMs() / 1000) + 1);
    return this.task.scan({ from, to, limit });
  }

  private expire(key: Uint8Array): Promise<void> {
    const { seconds, place } = parseExpiryKey(key);
    return this.service.onObject(place, null, [], (step, state) => {
      if (state.before?.deleteAt === seconds) replaceObject(this.service, step, state, null);
    });
  }
}
