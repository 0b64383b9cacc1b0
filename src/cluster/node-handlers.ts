/** Serves the methods of a node, for its own admin API and for other nodes. */
import { ArchipelagoError } from '../base/index.ts';
import type { Registry } from '../registry/index.ts';
import type { Caller, Handlers } from '../rpc/index.ts';
import { type Addressed, type DataMethods, FORWARDED_METHODS, type NodeMethods } from './protocol.ts';

type Forwarded = keyof typeof FORWARDED_METHODS;

export interface NodeHandlersOptions {
  readonly node: string;
  readonly registry: Registry;
  /** True if this node's lease is valid, so that it cannot have expired. */
  readonly hasLease: () => boolean;
  /** Calls the data process. */
  readonly request: Caller<DataMethods>;
  /** Resolves when this node has applied everything that was committed before the call. */
  readonly barrier: () => Promise<void>;
  /** The methods that the control process serves by itself. */
  readonly handlers: Handlers<Omit<NodeMethods, Forwarded | 'settle' | 'load' | 'loadHistory' | 'volumeLoad'>>;
}

export function nodeHandlers(options: NodeHandlersOptions): Handlers<NodeMethods> {
  const { node, registry, hasLease, request, barrier, handlers } = options;
  // The caller's timeout covers both hops, and may be longer than the method's default.
  const forwarded = Object.fromEntries(
    Object.keys(FORWARDED_METHODS).map((name) => [
      name,
      (parameters: never) => request(name as Forwarded, parameters, Number.POSITIVE_INFINITY),
    ]),
  ) as unknown as Handlers<typeof FORWARDED_METHODS>;
  const settle = async () => {
    await barrier();
    // The ping follows the notices of the applied changes.
    await request('ping', {});
  };
  // Another node may have just created the volume. For a request with an epoch, the data process catches up itself.
  const own: typeof forwarded.own = (volume) =>
    volume.epoch === undefined ? settle().then(() => forwarded.own(volume)) : forwarded.own(volume);
  const load: Handlers<NodeMethods>['load'] = (query) => request('load', query);
  const refuseLate = async ({ livenessEpoch }: Addressed) => {
    if (livenessEpoch === undefined) return;
    if (!hasLease()) await settle();
    if (addressedTo(registry, node).livenessEpoch === livenessEpoch) return;
    throw new ArchipelagoError('unavailable', `node ${node} has stalled or restarted since the request was sent`, {
      hint: 'it had no effect; repeat it if it still applies',
    });
  };
  return {
    ...forwarded,
    ...handlers,
    settle,
    own,
    load,
    volumeLoad: load,
    loadHistory: (query) => request('loadHistory', query),
    async stats(query) {
      // A data process that is still starting reports every volume as awaited.
      return (await forwarded.stats(query)).filter(
        ({ id, awaitsClients, awaitedPid }) =>
          !awaitsClients || awaitedPid !== undefined || registry.clientNodesOf(id).includes(node),
      );
    },
    drain: (parameters) => refuseLate(parameters).then(() => handlers.drain(parameters)),
    removeNode: (parameters) => refuseLate(parameters).then(() => handlers.removeNode(parameters)),
  };
}

/** Returns the field that voids a request when its receiver loses its lease. */
export function addressedTo(registry: Pick<Registry, 'node'>, node: string): Addressed {
  const record = registry.node(node);
  return record?.alive ? { livenessEpoch: record.livenessEpoch } : {};
}
