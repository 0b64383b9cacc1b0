/**
 * Checks the cache coherence of a shared directory, with two other nodes: this node reads files, the other changes
 * them, and this node must see the changes. Connected nodes are tried before this node serves, and others when they
 * connect. A node on the same host may share the mount, so checks continue until two were with other hosts.
 *
 * An error is no pass. Until one check has passed, an I/O error keeps a starting node from serving. A node that started
 * alone exits if its own part keeps failing. A full store only postpones the probe, because no volume can be removed
 * unless nodes serve.
 */
import { randomBytes } from 'node:crypto';
import { ArchipelagoError, type Clock, forEachBounded, type Log, SerialQueue, type Timer } from '../../base/index.ts';
import type { Member } from '../cluster-links.ts';
import type { DataChannel } from '../data-child.ts';

const RETRY_MS = 1_000;
const CHECKS = 2;
/** The number of consecutive I/O errors at which an unchecked node stops serving. */
const MAX_OWN_ERRORS = 5;
const HINT = 'mount it with the options in docs/guides/stores.md';

export interface MountCheckOptions {
  readonly self: string;
  /** The other members that are connected. */
  readonly reachable: () => readonly string[];
  readonly member: (name: string) => Member;
  /** Makes another node change the files. Rejects with `unavailable` until that node has opened its store. */
  readonly change: (node: string, id: string) => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
  /** Called if the check fails, so that this node must not serve. */
  readonly end: (error: ArchipelagoError) => void;
}

export class MountCheck {
  private readonly options: MountCheckOptions;
  private readonly checked = new Set<string>();
  private otherHostChecks = 0;
  /** The attempts by node, so that nodes whose checks fail take turns with the others. */
  private readonly attempts = new Map<string, number>();
  private readonly rounds = new SerialQueue();
  private timer: Timer | null = null;
  private ownErrors = 0;
  private data: DataChannel | null = null;

  constructor(options: MountCheckOptions) {
    this.options = options;
  }

  /**
   * Resolves after one attempt with each of two nodes, and rejects if the data process must not serve. The remaining
   * checks continue in the background.
   */
  async begin(data: DataChannel): Promise<void> {
    this.data = data;
    if (this.checked.size > 0) return;
    this.ownErrors = 0;
    const failure = await this.rounds.run(() => this.round());
    if (failure !== null && this.checked.size === 0) throw failure;
  }

  /** Resolves to an error that casts doubt on the mount, or to null. */
  private async round(): Promise<ArchipelagoError | null> {
    const { reachable, clock } = this.options;
    let failure: ArchipelagoError | null = null;
    this.timer?.cancel();
    const candidates = reachable()
      .filter((node) => !this.checked.has(node))
      .map((node) => ({ node, isLocal: this.sharesHost(node), attempts: this.attempts.get(node) ?? 0 }))
      .filter(({ isLocal }) => !isLocal || this.checked.size < CHECKS)
      .sort((a, b) => a.attempts - b.attempts || Number(a.isLocal) - Number(b.isLocal));
    for (const { node, isLocal, attempts } of candidates.slice(0, CHECKS - this.otherHostChecks)) {
      this.attempts.set(node, attempts + 1);
      failure = (await this.checkWith(node, isLocal)) ?? failure;
      if (!isLocal && this.checked.has(node)) this.otherHostChecks++;
    }
    if (this.otherHostChecks < CHECKS)
      this.timer = clock.setTimer(RETRY_MS, () => void this.rounds.run(() => this.round()));
    return failure;
  }

  /** Compares the host parts of the first addresses, such as `10.0.0.1` in `/ip4/10.0.0.1/tcp/9100`. */
  private sharesHost(node: string): boolean {
    const { self, member } = this.options;
    const hostOf = (name: string) => member(name).controlAddresses[0]?.split('/')[2];
    return hostOf(node) === hostOf(self);
  }

  private async checkWith(node: string, isLocal: boolean): Promise<ArchipelagoError | null> {
    const { end } = this.options;
    const { data } = this;
    if (data === null) return null;
    const id = randomBytes(8).toString('hex');
    try {
      const changeError = await this.changeFiles(data, node, id);
      const { stale, unsafe } = await data.request('finishMountProbe', { id });
      this.ownErrors = 0;
      const problems = isLocal ? [] : [...unsafe];
      if (changeError === null && stale.length > 0)
        problems.unshift(`shows old ${stale.join(', ')} after node ${node} has changed them`);
      if (problems.length > 0) {
        const message = `the mount of the store's directory ${problems.join(', and ')}`;
        end(new ArchipelagoError('conflict', message, { hint: HINT }));
      } else if (changeError === null) this.checked.add(node);
      // The other node's I/O error can mean that it does not see this node's files.
      return changeError?.code === 'io-error' ? changeError : null;
    } catch (error) {
      const failure = this.logFailure(node, error);
      if (failure.code === 'io-error' && ++this.ownErrors >= MAX_OWN_ERRORS && this.checked.size === 0) end(failure);
      return failure;
    }
  }

  /** Resolves to the reason why the other node has not changed the files, or to null. Rejects with own errors. */
  private async changeFiles(data: DataChannel, node: string, id: string): Promise<ArchipelagoError | null> {
    let ids: readonly string[];
    try {
      ids = await data.request('startMountProbe', { id });
    } catch (error) {
      if (error instanceof ArchipelagoError && error.code === 'no-space') return this.logFailure(node, error);
      throw error;
    }
    return forEachBounded(ids, ids.length, (each) => this.options.change(node, each)).then(
      () => null,
      (error: unknown) => this.logFailure(node, error),
    );
  }

  private logFailure(node: string, error: unknown): ArchipelagoError {
    const { code, message, hint } = ArchipelagoError.from(error, 'probing');
    const text = `the mount of the store's directory could not be checked with node ${node}: ${message}`;
    // Attempts follow each other quickly, so they are logged at doubling intervals.
    if (code !== 'unavailable' && Number.isInteger(Math.log2(this.attempts.get(node) ?? 1)))
      this.options.log.warn({ code }, text);
    return new ArchipelagoError(code, text, { hint: hint ?? HINT });
  }
}
