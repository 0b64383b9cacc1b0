/**
 * Open, close, lock and unlock, by this node, and the first two for others as well. The registry decides; what it has
 * decided is in force once the owner's data process has seen it, so a command is answered only then.
 */

import type { CloseRequest, LockView, OpenRequest } from '../../../api/admin.ts';
import { ArchipelagoError, type Clock, type LivenessEpoch, pause, type VolumeId } from '../../../base/index.ts';
import type { RaftNode } from '../../../raft/index.ts';
import { type Command, propose, type Registry, type VolumeRecord } from '../../../registry/index.ts';
import { endOwnership } from './ending-ownership.ts';
import { holdView } from './volume-views.ts';

const PROPOSE_TIMEOUT_MS = 10_000;
/** An owner that has died or was paused is replaced well within this. */
const SETTLE_TIMEOUT_MS = 15_000;
const SETTLE_CALL_MS = 2_000;
const RETRY_MS = 50;

export interface VolumeLocksOptions {
  readonly node: string;
  readonly clock: Clock;
  readonly raft: RaftNode;
  readonly registry: Registry;
  readonly livenessEpoch: () => LivenessEpoch | null;
  readonly find: (name: string) => Promise<VolumeRecord>;
  /** Null for a node that does not answer in time. */
  readonly clientsAt: (node: string, volume: VolumeRecord) => Promise<readonly string[] | null>;
  /** Resolves when the data process of a node has seen all that is committed now. */
  readonly settle: (node: string, timeoutMs: number) => Promise<void>;
  /** Asks the owner to give the volume up. */
  readonly release: (owner: string, id: VolumeId, timeoutMs: number) => Promise<void>;
}

export class VolumeLocks {
  private readonly options: VolumeLocksOptions;

  constructor(options: VolumeLocksOptions) {
    this.options = options;
  }

  /** With `force` other nodes whose holds were in the way change the volume no longer when this resolves. */
  async open(name: string, { shared, sticky, force, node = this.options.node }: OpenRequest): Promise<LockView> {
    const { id } = await this.options.find(name);
    const command = { id, node, livenessEpoch: this.lifeOf(node), shared };
    return this.carryOut(
      sticky || force ? { ...command, type: 'openFirmly', sticky, force } : { ...command, type: 'open' },
      node,
    );
  }

  /**
   * A node that is named may be dead, or have clients that go on: then its hold is broken, where it keeps others from
   * something.
   */
  async close(name: string, { ifOpen, node }: CloseRequest): Promise<LockView> {
    const record = await this.options.find(name);
    const { id, hold } = record;
    const closing = node ?? this.options.node;
    const holder = hold?.holders.find((each) => each.node === closing);
    if (ifOpen && holder === undefined) return { name: record.name, ...holdView(record) };
    const isFirm = holder !== undefined && (hold?.mode !== 'shared' || holder.sticky === true);
    const breaks = node !== undefined && isFirm && (await this.options.clientsAt(node, record))?.length !== 0;
    return breaks
      ? this.carryOut({ type: 'revoke', id, holder: closing })
      : this.carryOut({ type: 'close', id, node: closing }, closing);
  }

  async lock(name: string): Promise<LockView> {
    const { id } = await this.options.find(name);
    return this.carryOut({ type: 'lock', id, node: this.options.node, livenessEpoch: this.life });
  }

  /**
   * With `force` another node's lock or exclusive open is broken, and that node changes the volume no longer when this
   * resolves.
   */
  async unlock(name: string, force: boolean): Promise<LockView> {
    const { id, hold } = await this.options.find(name);
    const others =
      hold?.holders.filter(({ node, sticky }) => node !== this.options.node && (hold.mode !== 'shared' || sticky)) ??
      [];
    if (!force || others.length === 0) return this.carryOut({ type: 'unlock', id, node: this.options.node });
    const views: LockView[] = [];
    for (const { node } of others) views.push(await this.carryOut({ type: 'revoke', id, holder: node }));
    return views.at(-1) as LockView;
  }

  private lifeOf(name: string): LivenessEpoch {
    if (name === this.options.node) return this.life;
    const node = this.options.registry.node(name);
    if (node === null)
      throw new ArchipelagoError('not-found', `there is no node '${name}'`, {
        hint: 'list them with `archipelago cluster status`',
      });
    if (!node.alive)
      throw new ArchipelagoError('unavailable', `node ${name} does not answer`, {
        hint: 'see `archipelago cluster status`',
      });
    return node.livenessEpoch;
  }

  private get life(): LivenessEpoch {
    const livenessEpoch = this.options.livenessEpoch();
    if (livenessEpoch !== null) return livenessEpoch;
    throw new ArchipelagoError('unavailable', `node ${this.options.node} is being started`, {
      hint: 'try again in a second',
    });
  }

  /** `node`: who has to know of it too. */
  private async carryOut(
    command: Extract<Command, { type: 'open' | 'openFirmly' | 'close' | 'lock' | 'unlock' | 'revoke' }>,
    node = this.options.node,
  ): Promise<LockView> {
    const { raft, settle } = this.options;
    const record = await propose<typeof command.type, { timeoutMs: number }>(raft, command, {
      timeoutMs: PROPOSE_TIMEOUT_MS,
    });
    const breaks =
      command.type === 'revoke' || (command.type === 'openFirmly' && command.force && record.fenced.length > 0);
    // What the owner had taken from those that are fenced is still under way. Older nodes cannot be asked to end that.
    if (breaks && this.options.registry.level >= 3) await endOwnership(this.options, record);
    else await this.inForce(record);
    if (!(await this.answers(() => settle(node, SETTLE_CALL_MS)))) {
      const hint = 'see `archipelago cluster status`; the command may be given again';
      throw new ArchipelagoError('timeout', `it is decided, but node ${node} itself has not seen it yet`, { hint });
    }
    const decided = this.options.registry.byId(record.id) ?? record;
    return { name: decided.name, ...holdView(decided) };
  }

  /**
   * Waits for the owner, or for the end of an owner that cannot be reached: until then it may answer as if nothing had
   * been decided.
   */
  private async inForce({ id, name }: VolumeRecord): Promise<void> {
    const { clock, registry, settle } = this.options;
    const deadlineMs = clock.nowMs() + SETTLE_TIMEOUT_MS;
    for (;;) {
      const record = registry.byId(id);
      // Who becomes the owner from here on knows of the decision.
      if (!record || record.owner === null) return;
      if (!record.revoked && (await this.answers(() => settle(record.owner?.node ?? '', SETTLE_CALL_MS)))) return;
      if (clock.nowMs() >= deadlineMs) {
        const message = `it is decided, but node ${record.owner.node}, the owner of volume '${name}', does not answer`;
        throw new ArchipelagoError('timeout', message, {
          hint: 'see `archipelago cluster status`; the command may be given again',
        });
      }
      await pause(clock, RETRY_MS);
    }
  }

  private async answers(work: () => Promise<void>): Promise<boolean> {
    try {
      await work();
      return true;
    } catch (error) {
      if (!(error instanceof ArchipelagoError)) throw error;
      return false;
    }
  }
}
