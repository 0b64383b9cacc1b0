/** Simulated nodes whose calls and proposals a test can delay or fail. Commands are made at n2. */
import { onTestFinished } from 'vitest';
import { Host } from '../../chaos/sim/host.ts';
import { fakeClusterAccess, localAdmin } from '../../chaos/sim/local-admin.ts';
import { Cluster } from '../../chaos/sim/model/cluster/cluster.ts';
import type { AdminRequest } from '../../src/api/client/client.ts';
import { ArchipelagoError, type ErrorCode, pause } from '../../src/base/index.ts';
import { type AdminOptions, adminHandlers } from '../../src/node/control/handlers.ts';
import { encodeCommand, typeOfCommand } from '../../src/registry/codec.ts';
import { type Command, LATEST_LEVEL } from '../../src/registry/index.ts';
import { id, MIB } from '../registry/harness.ts';

export const DISK = id(1);
const NAMES = ['n1', 'n2', 'n3'];

export interface HeldMessage {
  /** Delivers a copy of the message, whose response is lost. */
  duplicate(): Promise<unknown>;
  /** Delivers the message, and passes the response to its sender. */
  deliver(): void;
  /** Passes an error to the sender instead. */
  fail(error: ArchipelagoError): void;
}

export type SlowCluster = Awaited<ReturnType<typeof newSlowCluster>>;

/** The volume `disk` has 8 MiB, the snapshot `base` and no owner. */
export async function newSlowCluster(level: number = LATEST_LEVEL, options: Partial<AdminOptions> = {}) {
  const cluster = new Cluster({ collectsByItself: false });
  const { time, log } = cluster;
  const { registry } = log;
  for (const name of NAMES) await time.until(cluster.start(name));
  onTestFinished(() => {
    for (const name of NAMES) cluster.kill(name);
  });
  const commit = (command: Command) => log.commit(encodeCommand(command));
  commit({ type: 'raiseLevel', level });

  const holds = new Map<string, (message: HeldMessage) => void>();
  const failures = new Map<string, ErrorCode>();
  const sent: string[] = [];
  function transmit<Result>(name: string, send: () => Promise<Result>): Promise<Result> {
    sent.push(name);
    const onHeld = holds.get(name);
    if (onHeld === undefined) return send();
    holds.delete(name);
    const duplicate = () => time.until(send().catch((error) => error));
    return new Promise((resolve, fail) => onHeld({ duplicate, fail, deliver: () => resolve(send()) }));
  }
  const call = async (node: string, method: string, parameters: unknown) => {
    const code = cluster.nodes.has(node) ? failures.get(node) : 'unavailable';
    if (code === 'timeout') await pause(clock, 1000);
    if (code !== undefined) throw new ArchipelagoError(code, `no response from ${node}`);
    return cluster.nodes.get(node)!['serve'](method as never, parameters as never);
  };
  const methodsOf = (node: string) =>
    new Proxy(
      {},
      {
        get: (_, name: string) => (parameters: unknown) => transmit(`call ${name}`, () => call(node, name, parameters)),
      },
    );
  const { clock } = new Host('admin', time.scheduler, 1, () => undefined);
  const access = fakeClusterAccess({
    node: 'n2',
    clock,
    registry,
    propose: (command) => transmit(`propose ${typeOfCommand(command)}`, async () => log.commit(command)),
    members: () => NAMES,
    methods: methodsOf,
  });
  const config = { name: 'n2', objects: null, nbd: {}, store: { kind: 'file' } };
  const raft = { status: () => ({ leader: 'n1' }) };
  const handlers = adminHandlers(access, { config, raft, ...options } as unknown as AdminOptions);
  const start = localAdmin(handlers).request;
  const api: AdminRequest = (name, ...rest) => time.until(start(name, ...rest));
  const livenessOf = (node: string) => ({ node, livenessEpoch: registry.node(node)!.livenessEpoch });
  const expire = (node: string) => commit({ type: 'expireNode', ...livenessOf(node), term: log.term });

  await api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
  await api('createVolume', { body: { name: 'disk', size: 8 * MIB } });
  await api('snapshotVolume', { name: 'disk', body: { name: 'base' } });
  return {
    ...{ cluster, clock, time, registry, handlers, failures, sent, commit, start, api, expire, livenessOf },
    /** Holds back the next `call METHOD` or `propose COMMAND`. */
    hold: (message: string) => time.until(new Promise<HeldMessage>((resolve) => holds.set(message, resolve))),
    moveTo: (to: string) => api('migrateVolume', { name: 'disk', body: { to } }),
    resize: (mib: number, force = false) =>
      api('resizeVolume', { name: 'disk', body: { size: mib * MIB, shrink: true, force } }),
    async attach(node: string, name = 'disk') {
      await time.until(call(node, 'settle', {}));
      return time.until(cluster.nodes.get(node)!.data.services.volumes.attach(name));
    },
    /** The node loses its lease, and continues under a new liveness epoch. */
    async stall(node: string) {
      expire(node);
      await time.pass(1000);
      await time.until(call(node, 'lease', { ...livenessOf(node), deadlineMs: Number.MAX_SAFE_INTEGER }));
    },
    /** The node loses its lease, and stays unreachable. */
    lose(node: string) {
      cluster.kill(node);
      expire(node);
    },
  };
}
