/** Serves the methods of a node, for its own admin API and for other nodes. */
import type { Caller, Handlers } from '../../rpc/index.ts';
import { type DataMethods, FORWARDED_METHODS, type NodeMethods } from '../protocol.ts';

type Forwarded = keyof typeof FORWARDED_METHODS;

export interface NodeHandlersOptions {
  /** Calls the data process. */
  readonly request: Caller<DataMethods>;
  /** Resolves when this node has applied everything that was committed before the call. */
  readonly barrier: () => Promise<void>;
  /** The methods that the control process serves by itself. */
  readonly handlers: Handlers<Omit<NodeMethods, Forwarded | 'settle' | 'load' | 'volumeLoad'>>;
}

export function nodeHandlers({ request, barrier, handlers }: NodeHandlersOptions): Handlers<NodeMethods> {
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
  // Another node may have just created the volume.
  const own: typeof forwarded.own = (volume) => settle().then(() => forwarded.own(volume));
  const load: Handlers<NodeMethods>['load'] = (query) => request('load', query);
  return { ...forwarded, ...handlers, settle, own, load, volumeLoad: load };
}
