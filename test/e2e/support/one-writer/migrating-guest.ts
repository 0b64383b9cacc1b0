/**
 * The 512-byte guest, migrated step by step. Unlike `TravellingGuest`, it keeps the source connected until the target
 * has written, as libvirt may, so the target must get past the node's guard.
 */
import { join } from 'node:path';
import type { Report } from '../../../../chaos/process/qemu/guest.ts';
import { Machine, type RawOptions } from '../../../../chaos/process/qemu/machine.ts';
import { temporaryDirectory } from '../clients.ts';
import { atTestEnd } from '../processes.ts';
import { eventually } from '../wait.ts';

/** In their order. `switchover` follows the source's last write, and `completed` precedes the target's `cont`. */
export const STEPS = ['connected', 'pre-copy', 'switchover', 'completed', 'resumed'] as const;
export type Step = (typeof STEPS)[number];

export interface MigrationPlan {
  /** Runs at each step, while the migration waits. */
  readonly at?: (step: Step) => Promise<unknown> | undefined;
  readonly cancelAt?: 'pre-copy' | 'switchover' | 'completed';
  /** Leaves the guest paused on the target. */
  readonly staysPaused?: boolean;
}

const WRITES = 10;
const BYTES_PER_SECOND = { slow: 1000, fast: 2 ** 30 };

export class MigratingGuest {
  /** The longest time from a `cont` to the guest's next writes, except where a plan ran in between. */
  longestResumeMs = 0;
  private readonly directory = temporaryDirectory();
  /** The machines that have run the guest, and all that were started. */
  private readonly hosts: Machine[] = [];
  private readonly started: Machine[] = [];

  static async boot(disk: RawOptions): Promise<MigratingGuest> {
    const guest = new MigratingGuest();
    guest.hosts.push(await guest.start(disk, null));
    await guest.progress();
    return guest;
  }

  get machine(): Machine {
    return this.hosts.at(-1)!;
  }

  /** Resolves when the guest has written again. Fails if it reports a disk error instead. */
  async progress(): Promise<void> {
    const { machine } = this;
    const until = machine.lines + WRITES;
    await eventually('the guest writes', () => {
      // The guest has stopped then, and its report is the only line with nine characters.
      const last = this.reports().at(-1)?.text ?? '';
      if (last.length > 8) throw new Error(`the guest has got the disk error ${last}: ${machine.errors}`);
      return machine.lines >= until;
    });
  }

  async migrate(disk: RawOptions, { at, cancelAt, staysPaused }: MigrationPlan = {}): Promise<void> {
    const source = this.machine;
    const socket = join(this.directory, `${this.started.length}.in`);
    const target = await this.start({ ...disk, options: [...disk.options, '-S'] }, socket);
    await at?.('connected');
    const capabilities = [{ capability: 'pause-before-switchover', state: true }];
    await source.execute('migrate-set-capabilities', { capabilities });
    const isHeld = at !== undefined || cancelAt === 'pre-copy';
    await source.execute('migrate-set-parameters', { 'max-bandwidth': BYTES_PER_SECOND[isHeld ? 'slow' : 'fast'] });
    await source.execute('migrate', { uri: `unix:${socket}` });
    if (isHeld) await reach(source, 'active');
    await at?.('pre-copy');
    if (cancelAt === 'pre-copy') return this.cancel(target);
    await source.execute('migrate-set-parameters', { 'max-bandwidth': BYTES_PER_SECOND.fast });
    await reach(source, 'pre-switchover');
    await at?.('switchover');
    if (cancelAt === 'switchover') return this.cancel(target);
    await source.execute('migrate-continue', { state: 'pre-switchover' });
    for (const machine of [source, target]) await reach(machine, 'completed');
    await at?.('completed');
    if (cancelAt === 'completed') {
      await target.quit();
      return this.resume();
    }
    this.hosts.push(target);
    if (!staysPaused) await this.resume();
    await at?.('resumed');
    await source.quit();
    if (!staysPaused) await this.progress();
  }

  async resume(): Promise<void> {
    const startedMs = performance.now();
    await this.machine.execute('cont');
    await this.progress();
    this.longestResumeMs = Math.max(this.longestResumeMs, performance.now() - startedMs);
  }

  async end(): Promise<void> {
    await this.machine.execute('stop');
    await this.machine.quit();
  }

  reports(): Report[] {
    const output = this.hosts.flatMap(({ serial }) => serial.map(({ text }) => text)).join('');
    return output
      .split('\n')
      .slice(0, -1)
      .map((text) => ({ text, atMs: 0 }));
  }

  /** Returns what all QEMU processes have printed. A failed write to a flash device appears only there. */
  errors(): string {
    return this.started.map(({ errors }) => errors).join('');
  }

  private async start(disk: RawOptions, incoming: string | null): Promise<Machine> {
    const machine = await Machine.start(atTestEnd, this.directory, String(this.started.length), disk, incoming);
    this.started.push(machine);
    return machine;
  }

  private async cancel(target: Machine): Promise<void> {
    await this.machine.execute('migrate_cancel');
    await reach(this.machine, 'cancelled');
    await this.progress();
    // The target has usually exited by itself.
    await target.kill();
    await this.progress();
  }
}

async function reach(machine: Machine, wanted: string): Promise<void> {
  await eventually(`the migration is ${wanted}`, async () => {
    const { status } = await machine.execute<{ status?: string }>('query-migrate');
    if (status === 'failed') throw new Error(`the migration has failed: ${machine.errors}`);
    return status === wanted;
  });
}
