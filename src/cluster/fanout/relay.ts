/**
 * Calls many members without connecting to them. Only voters have standing links to all members, so a learner passes
 * its calls to other learners through a voter.
 */
import { ArchipelagoError, batchesOf, type Clock, forEachBounded } from '../../base/index.ts';
import type { ClusterLinks } from '../cluster-links.ts';
import {
  type NodeCall,
  type Outcome,
  RELAY_BYTES,
  RELAYED_METHODS,
  type RelayRequest,
  type RelayResponse,
} from './methods.ts';

/** The limit on the calls in one request to a relay. */
const BATCH_CALLS = 128;
const PARALLEL_BATCHES = 8;
/** The limit on the calls that a relay has in flight for other nodes. */
const MAX_RELAYED_CALLS = 8192;
/** A second voter covers the failure of the first, and of its link to a member. */
const RELAYS_TRIED = 2;
/** The time that a relay gets in addition to the timeout of its calls. */
const HOP_MS = 500;
/** If no voter responds, a request dials at most this many members. The others count as unreachable. */
export const MAX_DIALS = 16;
/** The errors that may be the relay's own: it has no link to the member, or has not applied its joining yet. */
const ROUTE_ERRORS: readonly string[] = ['unavailable', 'not-found'];

export interface FanoutRelayOptions {
  readonly node: string;
  readonly clock: Clock;
  readonly raft: () => { status(): { leader: string | null; voters: readonly string[] } };
  readonly links: () => Pick<ClusterLinks, 'call' | 'isConnected'>;
}

/** Calls each node over a link of this node. Never rejects. */
export async function callDirectly(
  links: Pick<ClusterLinks, 'call'>,
  clock: Clock,
  { method, calls, timeoutMs }: RelayRequest,
): Promise<Outcome[]> {
  const callOne = async ({ node, parameters }: NodeCall) => {
    const sentMs = clock.nowMs();
    try {
      const value: unknown = (await links.call(node, method, parameters as never, timeoutMs)) ?? null;
      return { value, sentMs, arrivedMs: clock.nowMs() };
    } catch (error) {
      return { error: ArchipelagoError.from(error, method).toBody() };
    }
  };
  const results = await Promise.all(calls.map(callOne));
  const endMs = clock.nowMs();
  return results.map(({ error, value, sentMs, arrivedMs }) =>
    error ? { error } : { value, roundTripMs: arrivedMs - sentMs, ageMs: endMs - arrivedMs },
  );
}

export class FanoutRelay {
  private readonly options: FanoutRelayOptions;
  private relayedCalls = 0;
  /** The last failure of a relay. That relay is tried after the others. */
  private failure: { readonly relay: string; readonly message: string } | null = null;

  constructor(options: FanoutRelayOptions) {
    this.options = options;
  }

  /** Returns the outcomes in the order of the calls, which must name each node at most once. Never rejects. */
  async gather(request: RelayRequest): Promise<Outcome[]> {
    const { node, raft, links, clock } = this.options;
    const { voters } = raft().status();
    if (voters.includes(node)) return callDirectly(links(), clock, request);
    const arrivals = new Map<string, { outcome: Outcome; atMs: number }>();
    const record = ({ node }: NodeCall, outcome: Outcome) => arrivals.set(node, { outcome, atMs: clock.nowMs() });
    const callAll = async (calls: readonly NodeCall[]) => {
      const outcomes = await callDirectly(links(), clock, { ...request, calls });
      for (const [place, call] of calls.entries()) record(call, outcomes[place]!);
    };
    const isNear = (call: NodeCall) => call.node === node || voters.includes(call.node);
    const relays = this.relays();
    const callFar = async () => {
      let left = request.calls.filter((call) => !isNear(call));
      for (const relay of relays) left = await this.callThrough(relay, { ...request, calls: left }, record);
      let dials = 0;
      await callAll(
        left.filter(({ node }) => links().isConnected(node) || (!arrivals.has(node) && ++dials <= MAX_DIALS)),
      );
    };
    await Promise.all([callAll(request.calls.filter(isNear)), callFar()]);
    const cause = relays.length > 0 && this.failure ? this.failure.message : 'none is connected';
    return request.calls.map(({ node }) => {
      const { outcome, atMs } = arrivals.get(node) ?? { outcome: withoutRelay(node, cause), atMs: 0 };
      return 'error' in outcome ? outcome : { ...outcome, ageMs: outcome.ageMs + clock.nowMs() - atMs };
    });
  }

  /** Serves the request of another node. */
  async serve(request: RelayRequest): Promise<RelayResponse> {
    const { node, links, clock } = this.options;
    const { method, calls } = request;
    if (!RELAYED_METHODS.includes(method) || calls.length > BATCH_CALLS)
      throw new ArchipelagoError(
        'invalid-argument',
        `node ${node} does not relay ${calls.length} calls of '${method}'`,
      );
    if (this.relayedCalls + calls.length > MAX_RELAYED_CALLS)
      throw new ArchipelagoError('unavailable', `node ${node} is already relaying ${this.relayedCalls} calls`);
    const startedMs = clock.nowMs();
    this.relayedCalls += calls.length;
    const outcomes = await callDirectly(links(), clock, request);
    this.relayedCalls -= calls.length;
    return { outcomes: withinLimit(outcomes), elapsedMs: clock.nowMs() - startedMs };
  }

  /** Returns the voters to try. The leader comes after the others, because it is the busiest. */
  private relays(): string[] {
    const { raft, links } = this.options;
    const { leader, voters } = raft().status();
    const rank = (name: string) => (name === this.failure?.relay ? 2 : name === leader ? 1 : 0);
    return voters
      .filter((name) => links().isConnected(name))
      .sort((a, b) => rank(a) - rank(b))
      .slice(0, RELAYS_TRIED);
  }

  /** Returns the calls that another route may still deliver. */
  private async callThrough(
    relay: string,
    request: RelayRequest,
    record: (call: NodeCall, outcome: Outcome) => void,
  ): Promise<NodeCall[]> {
    const { links, clock } = this.options;
    const left: NodeCall[] = [];
    const send = async (calls: readonly NodeCall[]): Promise<void> => {
      const sentMs = clock.nowMs();
      const response = await links()
        .call(relay, 'relay', { ...request, calls }, request.timeoutMs + HOP_MS)
        .catch((error: unknown) => ArchipelagoError.from(error, 'relay'));
      if (response instanceof ArchipelagoError) {
        this.failure = { relay, message: response.message };
        left.push(...calls);
        return;
      }
      const hopMs = Math.max(0, clock.nowMs() - sentMs - response.elapsedMs);
      for (const [place, call] of calls.entries()) {
        const outcome = response.outcomes[place];
        if (!outcome) continue;
        record(call, 'error' in outcome ? outcome : { ...outcome, roundTripMs: outcome.roundTripMs + hopMs });
        if ('error' in outcome && ROUTE_ERRORS.includes(outcome.error.code)) left.push(call);
      }
      const omitted = calls.filter((_, place) => response.outcomes[place] === null);
      // Batches of the size that did fit keep the repeated work linear.
      for (const batch of batchesOf(omitted, Math.max(1, calls.length - omitted.length))) await send(batch);
    };
    await forEachBounded(batchesOf(request.calls, BATCH_CALLS), PARALLEL_BATCHES, send);
    return left;
  }
}

/** Always keeps the first outcome, so that repeated requests make progress. */
function withinLimit(outcomes: readonly Outcome[]): (Outcome | null)[] {
  let bytes = 0;
  return outcomes.map((outcome, place) => {
    if (bytes <= RELAY_BYTES) bytes += Buffer.byteLength(JSON.stringify(outcome));
    if (bytes <= RELAY_BYTES) return outcome;
    if (place > 0) return null;
    return { error: new ArchipelagoError('internal', 'the response is too large to relay').toBody() };
  });
}

function withoutRelay(node: string, cause: string): Outcome {
  const hint = 'see `archipelago cluster status`';
  const message = `no voter relays requests to node ${node}: ${cause}`;
  return { error: new ArchipelagoError('unavailable', message, { hint }).toBody() };
}
