/** The frames of calls between nodes must stay those of version 0.3.0. */
import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, EMPTY, type VolumeId } from '../../src/base/index.ts';
import { IndexRoutes } from '../../src/cluster/index-routes.ts';
import { NODE_CODEC } from '../../src/cluster/node-codec.ts';
import { nodeHandlers } from '../../src/cluster/node-handlers.ts';
import { type IndexCall, NODE_METHODS, type NodeMethods } from '../../src/cluster/protocol.ts';
import type { Handler, Link, Responder } from '../../src/net/index.ts';
import type { VolumeRecord } from '../../src/registry/index.ts';
import { fromJson, type Handlers, LinkCalls, toJson } from '../../src/rpc/index.ts';

const id = 7 as VolumeId;
const text = (bytes: Uint8Array | null = null) => Buffer.from(bytes ?? EMPTY).toString();

/** A link that records request frames, and replies with the given statuses and payloads. */
function linkReplying(...replies: [number, string][]) {
  const frames: unknown[] = [];
  const request: Link['request'] = (type, metadata, payload, completion, replyBytes) => {
    frames.push([type, text(metadata), text(payload), replyBytes]);
    const reply = replies.shift();
    if (reply) completion.replied(reply[0], EMPTY, Buffer.from(reply[1]));
  };
  const credit: Partial<Link> = { canRequest: () => true, onWritable: () => () => {}, onDown: () => () => {} };
  return { link: { name: 'n2', connected: true, request, ...credit } as Link, frames };
}

/** Resolves to the status, metadata and payload of the reply, or to the error body. */
function serve(calls: { serve(payload: Uint8Array, responder: Responder): void }, json: string, replyBytes = 16 << 20) {
  return new Promise((resolve) =>
    calls.serve(Buffer.from(json), {
      replyBytes,
      reply: (status, metadata, payload) => resolve([status, text(metadata), text(payload)]),
      fail: (error) => resolve(error.toBody()),
    }),
  );
}

describe('calls between control processes', () => {
  const create = (handlers: Partial<Handlers<NodeMethods>>, clock = new ManualClock()) =>
    new LinkCalls(NODE_CODEC, NODE_METHODS, handlers as Handlers<NodeMethods>, clock);

  it('are sent as in 0.3.0', async () => {
    const { link, frames } = linkReplying([0, '{"epoch":3}']);
    expect(await create({}).over(link)('own', { id })).toEqual({ epoch: 3 });
    expect(frames).toEqual([[2, '', '{"method":"own","parameters":{"id":7}}', 65_536]]);
  });

  it('are served as in 0.3.0', async () => {
    const calls = create({
      reaches: ({ node }) => node === 'n3',
      settle: () => undefined,
      own: () => Promise.reject(new ArchipelagoError('stale-epoch', 'moved', { hint: 'retry' })),
    });
    const call = (method: string) => serve(calls, `{"method":"${method}","parameters":{"node":"n3"}}`);
    expect(await call('reaches')).toEqual([0, '', 'true']);
    expect(await call('settle')).toEqual([0, '', 'null']);
    expect(await call('own')).toEqual({ code: 'stale-epoch', message: 'moved', hint: 'retry' });
    expect(await call('toString')).toEqual({
      code: 'invalid-argument',
      message: "no node serves 'toString'",
      hint: null,
    });
  });

  it('are those of 0.7.0, unless they declare a later feature level', () => {
    const released = Object.entries(NODE_METHODS).filter(([, { level }]) => level === undefined);
    expect(released.map(([name]) => name).sort()).toEqual(
      `audit backupKey cancelJob changeShared check checkBackupTarget checkIndex checkpointForGc clients
       collectNow collection diff drain drainState drainTask eventHistory findVoters groupStep handOver
       health heartbeat indexProgress job jobResult jobs load loadHistory measure mergeBlocks objectLoad
       own pollBackupWorker reaches relay release releaseGenerations remove removeNode repairIndex report
       reportedClients reportedStatuses resize root saveBackup sealLogs settle skippedScans snapshot stats
       status stopBackupWorker storedBlocks task usedKeySlots volumeLoad`.split(/\s+/),
    );
  });

  it('time out on this node as on another', async () => {
    const clock = new ManualClock();
    const calls = create({ release: () => new Promise(() => undefined) }, clock);
    const outcomes = Promise.allSettled(
      [calls.local, calls.over(linkReplying().link)].map((call) => call('release', { id }, 50)),
    );
    clock.advance(50);
    expect(await outcomes).toMatchObject([{ reason: { code: 'timeout' } }, { reason: { code: 'timeout' } }]);
  });

  it('reach the data process without a second timeout, and `own` waits for the registry first', async () => {
    const steps: unknown[] = [];
    const handlers = nodeHandlers({
      node: 'n1',
      registry: {} as never,
      hasLease: () => true,
      request: async (name, _parameters, timeoutMs) => steps.push([name, timeoutMs]) as never,
      barrier: async () => void steps.push('barrier'),
      handlers: {} as never,
    });
    await handlers.own({ id });
    expect(steps).toEqual(['barrier', ['ping', undefined], ['own', Number.POSITIVE_INFINITY]]);
    expect(handlers).not.toHaveProperty('close');
  });
});

describe('calls to the owner of the object index', () => {
  const REQUEST = '{"name":"stamp","request":{}}';
  const create = (result: unknown, link: Link | null = null) => {
    const call = async (_: string, request: Uint8Array) => toJson([(fromJson(request) as IndexCall).name, result]);
    const routes = new IndexRoutes({
      config: { name: 'n1', dataDirectory: '' },
      index: { call: call as never, isDrained: false, socket: null },
      registry: { propose: () => Promise.reject(new Error('the index exists')) },
      linkTo: () => link,
      links: () => [],
      clock: new ManualClock(),
    });
    routes.update({ owner: { node: 'n2' } } as VolumeRecord);
    const { request } = routes.withFallback({} as Handler);
    return {
      routes,
      serve: (payload: Uint8Array, responder: Responder) => request(link!, 32, Buffer.of(), payload, responder),
    };
  };

  it('are sent as in 0.3.0, and again if the response needs a larger reservation', async () => {
    const { link, frames } = linkReplying([1, ''], [0, '"long"']);
    expect(await create(null, link).routes.route({ name: 'stamp', request: {} })).toBe('long');
    expect(frames).toEqual([
      [32, '', REQUEST, 262_144],
      [32, '', REQUEST, 16_777_216],
    ]);
  });

  it('are served as in 0.3.0', async () => {
    expect(await serve(create(1), REQUEST, 11)).toEqual([0, '', '["stamp",1]']);
    expect(await serve(create(1), REQUEST, 10)).toEqual([1, '', '']);
    expect(await serve(create('x'.repeat(16 << 20)), REQUEST)).toMatchObject({ code: 'conflict' });
  });
});
