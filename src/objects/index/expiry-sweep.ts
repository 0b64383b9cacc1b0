/** Removes the objects whose expiry time has passed. */
import { EXPIRIES, expiriesFrom, parseExpiryKey } from '../core/keys.ts';
import type { MaintenanceTask } from './maintenance.ts';
import type { ObjectService } from './object-service.ts';
import { replaceObject } from './replace-object.ts';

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
    await this.task.each(entries, ({ key }) => this.expire(key));
    this.cursor = next ?? EXPIRIES;
    return next !== null;
  }

  private expire(key: Uint8Array): Promise<void> {
    const { seconds, place } = parseExpiryKey(key);
    return this.service.onObject(place, null, [], (step, state) => {
      if (state.before?.deleteAt === seconds) replaceObject(this.service, step, state, null);
    });
  }
}
