/** Measures the state and the version of a node's front. */
import type { FrontProbe } from '../../api/probes.ts';
import type { Clock } from '../../base/index.ts';
import { FailureHistory } from '../../daemon/failure-history.ts';
import type { FrontLink } from '../../daemon/front/link.ts';
import { ProcessWatch, type WatchedProcess } from '../../daemon/process-watch.ts';

/** A front that its service manager restarts refuses fewer connections than this. */
const ABSENT_SAMPLES = 3;

type Link = Pick<FrontLink, 'outlives' | 'pid' | 'version'>;

export class FrontWatch implements WatchedProcess {
  readonly isStarted = true;
  private readonly link: Link;
  private readonly nodeVersion: string;
  private readonly restarts: FailureHistory;
  private readonly watch = new ProcessWatch(this, () => this.poll());
  private last: { readonly pid: number | null; readonly version: string | null } | null = null;
  private refusals = 0;

  constructor(link: Link, nodeVersion: string, clock: Clock) {
    this.link = link;
    this.nodeVersion = nodeVersion;
    this.restarts = new FailureHistory(clock);
  }

  get pid(): number | null {
    return this.link.pid;
  }

  get crashLoop(): string | null {
    return this.restarts.isRecurring ? 'it keeps restarting' : null;
  }

  sample(): void {
    if (this.link.outlives) this.watch.sample();
  }

  get probe(): FrontProbe {
    if (!this.link.outlives) return { state: 'embedded', version: this.nodeVersion, outdated: false };
    if (this.refusals >= ABSENT_SAMPLES) return { state: 'absent', version: null, outdated: false };
    const { state } = this.watch.probe;
    const version = this.last?.version ?? null;
    const outdated = this.last !== null && (version === null || isOlder(version, this.nodeVersion));
    return { state: state === 'starting' ? 'serving' : state, version, outdated };
  }

  private async poll(): Promise<void> {
    try {
      const version = await this.link.version();
      if (this.last !== null && this.last.pid !== this.pid) this.restarts.add();
      this.last = { pid: this.pid, version };
      this.refusals = 0;
    } catch {
      // No front is listening.
      this.refusals++;
    }
  }
}

function isOlder(version: string, other: string): boolean {
  const numbers = (text: string) => text.split('.', 3).map((part) => Number.parseInt(part, 10));
  const others = numbers(other);
  const differences = numbers(version).map((number, place) => number - others[place]!);
  return (differences.find((difference) => difference !== 0) ?? 0) < 0;
}
