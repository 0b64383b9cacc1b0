/** `archipelago top`: the I/O load of nodes, volumes and object storage, live on a terminal or as one sample. */
import { type Command, Option } from 'commander';
import { DEFAULT_LOAD_VOLUMES, LOAD_ORDERS, MAX_LOAD_VOLUMES } from '../../../api/load.ts';
import { parseRowLimit } from '../../../api/text/arguments.ts';
import { ArchipelagoError, type Clock, pause } from '../../../base/index.ts';
import { hasScreen, Screen } from '../../../terminal/screen.ts';
import { visible } from '../../../terminal/text.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import type { Order } from './tables.ts';
import { loadLines, type TopView } from './view.ts';

const REFRESH_MS = 1000;
/** A node responds within three seconds, whatever the other nodes do. */
const TIMEOUT_MS = 5000;
const ORDER_KEYS: Readonly<Record<string, Order>> = { i: 'iops', t: 'throughput', l: 'latency' };

type Sample = (order: Order, signal?: AbortSignal) => Promise<TopView>;

export function addTopCommand(program: Command, session: CliSession): void {
  addLeaf<{ sort: Order; limit: number; once?: true }>(program, session, {
    usage: 'top',
    summary: 'Show the load of nodes, and the busiest volumes, accounts and buckets',
    details:
      'On a terminal, the display refreshes every second: press i, t or l to sort by IOPS, throughput or latency, ' +
      'and q to quit. In a pipe or with --json, the command prints one sample of about a second. A node shows the ' +
      'I/O of the clients that are attached to it. OTHER counts flush, trim and write-zeroes requests. R-LAT and ' +
      'W-LAT are mean latencies, and P99 covers reads and writes. HITS and CACHED show the disk cache of a ' +
      'node. Object traffic is the average of the last ten seconds, and ERR/S counts server errors. Only admins ' +
      'see buckets, and which of them are public.',
    options: [
      new Option('--sort <order>', 'what counts as busy').choices(LOAD_ORDERS).default('iops'),
      new Option('--limit <count>', `show at most this many rows of each list, up to ${MAX_LOAD_VOLUMES}`)
        .argParser((text) => parseRowLimit(text, MAX_LOAD_VOLUMES) ?? MAX_LOAD_VOLUMES)
        .default(DEFAULT_LOAD_VOLUMES),
      new Option('--once', 'print one sample, also on a terminal'),
    ],
    examples: ['top', 'top --sort latency --once', 'top --limit 5 --json'],
    async run({ options: { sort, limit, once }, client, clock, asJson }) {
      // The node is located for each sample, so that the display survives its failure.
      const sample: Sample = async (order, signal) => {
        const { request } = await client();
        const [input, options] = [{ query: { limit, sort: order } }, { timeoutMs: TIMEOUT_MS, signal }];
        const [volumes, objects] = await Promise.all([
          request('clusterLoad', input, options),
          request('objectLoad', input, options),
        ]);
        return { ...volumes, objects };
      };
      const view = await sample(sort);
      if (asJson || once || !hasScreen()) {
        const lines = loadLines(view, sort).map(({ text }) => text);
        return { json: view, text: lines.join('\n') };
      }
      await new LiveTop(sample, clock, sort, view).run();
      return null;
    },
  });
}

class LiveTop {
  private readonly sample: Sample;
  private readonly clock: Clock;
  private readonly screen: Screen;
  private readonly ended = new AbortController();
  /** Ends the pause between two samples. */
  private wake = new AbortController();
  private order: Order;
  /** A failure replaces the figures, which would otherwise look current. */
  private latest: TopView | ArchipelagoError;

  constructor(sample: Sample, clock: Clock, order: Order, first: TopView) {
    this.sample = sample;
    this.clock = clock;
    this.order = order;
    this.latest = first;
    this.screen = new Screen({
      key: (key) => this.pressed(key),
      redraw: () => this.draw(),
      end: () => this.ended.abort(),
    });
  }

  async run(): Promise<void> {
    const { signal } = this.ended;
    try {
      await Promise.race([this.refresh(), new Promise((resolve) => signal.addEventListener('abort', resolve))]);
    } finally {
      this.wake.abort();
      this.screen.close();
    }
  }

  private async refresh(): Promise<void> {
    const { clock, ended } = this;
    let startedMs = clock.nowMs();
    while (!ended.signal.aborted) {
      this.draw();
      await pause(clock, Math.max(0, startedMs + REFRESH_MS - clock.nowMs()), this.wake.signal);
      if (ended.signal.aborted) return;
      this.wake = new AbortController();
      startedMs = clock.nowMs();
      this.latest = await this.sample(this.order, ended.signal).catch((error) => ArchipelagoError.from(error, 'top'));
    }
  }

  private pressed(key: string): void {
    if (key === 'q') this.ended.abort();
    const order = ORDER_KEYS[key];
    if (order === undefined) return;
    this.order = order;
    this.wake.abort();
  }

  private draw(): void {
    const { latest, order, screen } = this;
    const { columns, rows } = screen.size;
    const time = new Date(this.clock.wallMs()).toTimeString().slice(0, 8);
    const full = `${time}  by ${order}  |  i IOPS  t throughput  l latency  q quit`;
    const title = { text: full.length <= columns ? full : `by ${order}  |  i/t/l sort  q quit` };
    const body =
      latest instanceof ArchipelagoError
        ? [{ text: `error: ${visible(latest.message)}` }, { text: 'Trying again every second.' }]
        : loadLines(latest, order, { columns, rows: Math.max(0, rows - 2) });
    screen.draw([title, { text: '' }, ...body]);
  }
}
