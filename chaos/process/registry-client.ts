/**
 * An admin API client that creates, labels, renames and removes its own volumes. It sends one command at a time to a
 * random node, and reads the result at other nodes. Any observation that its models do not allow is a violation.
 */

import { ArchipelagoError, type Prng } from '../../src/base/index.ts';
import { Violation } from '../checkers/checker.ts';
import { type RawAdminClient, volumePath } from './raw-admin.ts';
import { MADE_BY, type Shown, VolumeModel } from './registry-model.ts';
import { sleep, sleepUntilAborted } from './wait.ts';

/** Shorter than many pauses, and longer than a node waits for a paused peer before it responds without it. */
const COMMAND_TIMEOUT_MS = 1_500;
/** A majority is always available, so a read eventually succeeds. */
const READ_TIMEOUT_MS = 60_000;
const READ_RETRY_MS = 50;
const MAX_REST_MS = 300;
const VOLUMES_AT_A_TIME = 3;
/** A volume has at most 64 labels. */
const CHANGES_OF_A_VOLUME = 50;
const SIZE_BYTES = 1 << 20;

/** The outcome of a command. `nobody` means that it was certainly not applied. */
type Outcome =
  | { readonly kind: 'acknowledged' }
  | { readonly kind: 'unknown' }
  | { readonly kind: 'nobody' }
  | { readonly kind: 'refused'; readonly code: string };

export interface RegistryClientOptions {
  readonly name: string;
  readonly prng: Prng;
  /** By node. */
  readonly nodes: ReadonlyMap<string, RawAdminClient>;
  /** Returns the node to send commands to without a pause. If there is none, each command goes to a random node. */
  readonly drawnTo: () => string | null;
  readonly signal: AbortSignal;
}

export class RegistryClient {
  /** All of this client's attempts so far. */
  readonly models: VolumeModel[] = [];
  acknowledged = 0;
  unknown = 0;
  private readonly options: RegistryClientOptions;
  private readonly prng: Prng;
  private readonly nodes: readonly (readonly [string, RawAdminClient])[];
  private current: VolumeModel[] = [];
  private names = 0;

  constructor(options: RegistryClientOptions) {
    this.options = options;
    this.prng = options.prng;
    this.nodes = [...options.nodes];
  }

  /** Runs until the signal aborts. Rejects with a `Violation`, or when no node responds. */
  async run(): Promise<void> {
    const { signal, drawnTo } = this.options;
    while (!signal.aborted) {
      await this.step();
      if (drawnTo() === null) await sleepUntilAborted(this.prng.below(MAX_REST_MS), signal);
    }
  }

  private async step(): Promise<void> {
    const { prng } = this;
    if (this.current.length < VOLUMES_AT_A_TIME && prng.chance(0.5)) return this.create();
    const volume = this.current[prng.below(Math.max(1, this.current.length))];
    if (volume === undefined) return this.create();
    if (volume.changeCount >= CHANGES_OF_A_VOLUME) {
      // Keep this volume for the final check.
      this.retire(volume);
      return;
    }
    const choice = prng.unit();
    if (choice < 0.12) await this.rename(volume);
    else if (choice < 0.2) await this.remove(volume);
    else await this.change(volume);
    if (prng.chance(0.5)) await this.look(volume);
  }

  private async create(): Promise<void> {
    const name = `${this.options.name}-${++this.names}`;
    const earlier: VolumeModel[] = [];
    while (!this.options.signal.aborted) {
      const volume = new VolumeModel(`${name}.${earlier.length}`, name);
      this.models.push(volume);
      const outcome = await this.command('POST', '/v1/volumes', {
        name,
        size: SIZE_BYTES,
        blockSize: SIZE_BYTES,
        labels: volume.firstLabels,
      });
      if (outcome.kind === 'acknowledged') volume.created();
      else if (outcome.kind !== 'unknown') volume.refused();
      earlier.push(volume);
      if (outcome.kind === 'refused' && outcome.code !== 'exists') throw unexpected(`creating ${name}`, outcome.code);
      if (outcome.kind === 'refused') await this.lookAll(earlier);
      const made = earlier.find(({ presence }) => presence === 'there');
      if (made) {
        // While the volume keeps its name, no other attempt can succeed. If the name became free, a resumed node could
        // apply another attempt, and then apply later queued commands to that volume. So keep the volume unchanged for
        // the final check.
        if (earlier.some(({ presence }) => presence === 'coming')) return;
        this.current.push(made);
        if (earlier.length > 1) await this.overwrite(() => this.rename(made));
        return;
      }
      if (outcome.kind === 'refused')
        throw new Violation('applied-once', `the name ${name} is taken, and none of ${earlier.length} attempts has it`);
    }
  }

  private async change(volume: VolumeModel): Promise<void> {
    const { number, labels } = volume.nextChange();
    const outcome = await this.command('POST', volumePath(volume.name, 'labels'), labels);
    if (outcome.kind === 'acknowledged' || outcome.kind === 'unknown') volume.changed(number, outcome.kind);
    await this.settle(volume, outcome, `change ${number}`);
    if (outcome.kind === 'unknown' && volume.changeCount < CHANGES_OF_A_VOLUME)
      await this.overwrite(() => this.change(volume));
  }

  private async rename(volume: VolumeModel): Promise<void> {
    const name = `${this.options.name}-${++this.names}`;
    const outcome = await this.command('POST', volumePath(volume.name, 'rename'), { name });
    if (outcome.kind === 'acknowledged' || outcome.kind === 'unknown') volume.renamed(name, outcome.kind);
    await this.settle(volume, outcome, `rename to ${name}`);
    if (outcome.kind === 'unknown') await this.overwrite(() => this.rename(volume));
  }

  /**
   * Called right after a command got no response. It may have been applied while the node that received it is paused.
   * If that node proposes it again after resuming, the duplicate is visible only if a newer change exists by then.
   */
  private async overwrite(command: () => Promise<void>): Promise<void> {
    if (!this.options.signal.aborted) await command();
  }

  /** Records the outcome of a command that addresses a volume by name. */
  private async settle(volume: VolumeModel, outcome: Outcome, what: string): Promise<void> {
    if (outcome.kind === 'acknowledged' || outcome.kind === 'nobody') return;
    const before = volume.name;
    // It has often been applied by now, which makes a second application a violation.
    await this.look(volume);
    if (outcome.kind === 'unknown') return;
    // Only a rename with an unknown outcome can have intervened.
    if (outcome.code !== 'not-found' || volume.name === before)
      throw unexpected(`${what} of ${volume.by}`, outcome.code);
  }

  private async remove(volume: VolumeModel): Promise<void> {
    const outcome = await this.command('DELETE', volumePath(volume.name));
    // This command has several steps, some of which are retried, so a refusal does not show whether earlier ones were
    // applied.
    volume.removed(outcome.kind === 'acknowledged' ? 'acknowledged' : 'unknown');
    this.retire(volume);
  }

  private retire(volume: VolumeModel): void {
    this.current = this.current.filter((each) => each !== volume);
  }

  // ---- commands and reads ----

  private async command(method: 'POST' | 'DELETE', path: string, body?: unknown): Promise<Outcome> {
    const drawnTo = this.options.drawnTo();
    const [node, admin] = this.nodes.find(([name]) => name === drawnTo) ?? this.anyNode();
    try {
      await admin.call(method, path, body, { timeoutMs: COMMAND_TIMEOUT_MS });
      this.acknowledged++;
      return { kind: 'acknowledged' };
    } catch (error) {
      const outcome = outcomeOf(error, node);
      if (outcome.kind === 'unknown') this.unknown++;
      return outcome;
    }
  }

  /** Reads a volume at a random node, which must reflect every command acknowledged before at any node. */
  private look(volume: VolumeModel): Promise<void> {
    return this.lookAll([volume]);
  }

  private async lookAll(volumes: readonly VolumeModel[]): Promise<void> {
    for (const volume of volumes) {
      const { seen, node } = await this.find(volume.by);
      volume.observe(seen, node);
    }
  }

  private async find(by: string): Promise<{ seen: readonly Shown[]; node: string }> {
    const deadline = performance.now() + READ_TIMEOUT_MS;
    const path = `/v1/volumes?label=${encodeURIComponent(`${MADE_BY}=${by}`)}`;
    for (;;) {
      const [node, admin] = this.anyNode();
      try {
        return { seen: await admin.call<Shown[]>('GET', path, undefined, { timeoutMs: COMMAND_TIMEOUT_MS }), node };
      } catch (error) {
        const { kind } = outcomeOf(error, node);
        if (kind === 'refused') throw error;
        if (performance.now() >= deadline)
          throw new Error(`no node responded to a read for ${READ_TIMEOUT_MS / 1000} s`, { cause: error });
      }
      await sleep(READ_RETRY_MS);
    }
  }

  private anyNode(): readonly [string, RawAdminClient] {
    return this.nodes[this.prng.below(this.nodes.length)] as readonly [string, RawAdminClient];
  }
}

function outcomeOf(error: unknown, node: string): Outcome {
  if (!(error instanceof ArchipelagoError)) throw error;
  const { code } = error;
  if (code === 'timeout') return { kind: 'unknown' };
  // This code guarantees that no node accepted the command. A node that cannot guarantee that returns `timeout`.
  if (code === 'unavailable') return { kind: 'nobody' };
  if (error.exitStatus === 1) throw new Violation('answers', `node ${node} responds with ${code}: ${error.message}`);
  return { kind: 'refused', code };
}

function unexpected(what: string, code: string): Violation {
  return new Violation('answers', `${what} was refused as ${code}`);
}
