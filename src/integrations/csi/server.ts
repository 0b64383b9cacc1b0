/** The CSI driver's gRPC server. */
import { createServer } from 'node:net';
import { Server, ServerCredentials, type ServiceDefinition, type UntypedServiceImplementation } from '@grpc/grpc-js';
import type { AdminClient } from '../../api/client/client.ts';
import { lazyRequest } from '../../api/client/lazy-request.ts';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import { listenOnUnixSocket } from '../../sockets/unix-socket.ts';
import { openHostDevices } from '../host-device/host-devices.ts';
import { CallQueues } from './call-queues.ts';
import { controllerService } from './controller.ts';
import { failureOf } from './errors.ts';
import { groupControllerService } from './group-controller.ts';
import { identityService } from './identity.ts';
import { SERVICES } from './messages.ts';
import { nodeService } from './node.ts';
import { hostIds, memberIds } from './node-ids.ts';
import { NODE_DOWN_LIMIT_MS, NodeWatch } from './node-watch.ts';
import type { Message } from './protobuf.ts';

export const MODES = ['controller', 'node', 'both'] as const;

export interface DriverOptions {
  readonly endpoint: string;
  readonly mode: (typeof MODES)[number];
  /** The Kubernetes name of this host. With it, node ids are host names instead of the names of members. */
  readonly host?: string | undefined;
  readonly version: string;
  readonly clock: Clock;
  /** Locates the local node. Called for each request, because the node may not be running yet. */
  readonly client: () => Promise<AdminClient>;
  /** Logs one line for each mutating call and each failed call. */
  readonly note: (line: string) => void;
  /**
   * Called in mode `controller` after the driver has closed its socket and all connections because its node is down.
   */
  readonly onNodeLost?: (error: ArchipelagoError) => void;
}

/** Longer than any admin request that the driver makes. By then the CSI caller has timed out and will retry. */
const REQUEST_TIMEOUT_MS = 150_000;
const READY_TIMEOUT_MS = 5_000;
/** Read-only calls are neither serialized nor logged on success. */
const READ_ONLY_CALLS = /Get|List|Validate|Probe/;

interface Call {
  readonly request: Message<unknown>;
  readonly response: Message<unknown>;
}

type Handlers = Readonly<Record<string, (request: never) => Promise<object>>>;

/** Starts the server. Resolves to a function that stops it after the calls in flight have completed. */
export async function startDriver(options: DriverOptions): Promise<() => Promise<void>> {
  const { mode, host, version, clock, client } = options;
  const path = socketPath(options.endpoint);
  const api = lazyRequest(client, { timeoutMs: REQUEST_TIMEOUT_MS });
  const devices = openHostDevices({ api, clock });
  const watch = new NodeWatch(async () => (await client()).checkReady({ timeoutMs: READY_TIMEOUT_MS }), clock);
  const nodeIds = host === undefined ? memberIds(api) : hostIds(api, host, clock);
  const grpc = new Server();
  const calls = new CallQueues();
  const add = (service: keyof typeof SERVICES, handlers: Handlers) =>
    grpc.addService(definitionOf(service), implement(handlers, calls, options));
  add('Identity', identityService(watch, version));
  if (mode !== 'node') {
    add('Controller', controllerService(api, devices, nodeIds));
    add('GroupController', groupControllerService(api));
  }
  if (mode !== 'controller') add('Node', nodeService({ api, clock, devices, nodeIds }));
  // grpc-js could listen itself, but it can neither create the socket with a private mode nor replace the stale socket
  // of a killed driver.
  const injector = grpc.createConnectionInjector(ServerCredentials.createInsecure());
  const server = createServer((socket) => injector.injectConnection(socket));
  await listenOnUnixSocket(server, path, { group: null, mode: 0o600 });
  const stopped = new AbortController();
  const endIfLost = (isLost: boolean) => {
    if (!isLost) return;
    server.close();
    grpc.forceShutdown();
    const hint = "the controller of another host takes over; start this host's node";
    options.onNodeLost?.(
      new ArchipelagoError('unavailable', `the node has not been ready for ${NODE_DOWN_LIMIT_MS / 1000} seconds`, {
        hint,
      }),
    );
  };
  if (mode === 'controller') void watch.waitForLoss(stopped.signal).then(endIfLost);
  return async () => {
    stopped.abort();
    server.close();
    await new Promise<void>((resolve) => grpc.tryShutdown(() => resolve()));
  };
}

function socketPath(endpoint: string): string {
  const path = /^unix:(?:\/\/)?(\/.+)$/.exec(endpoint)?.[1];
  if (path !== undefined) return path;
  throw new ArchipelagoError('invalid-argument', `'${endpoint}' is not a Unix socket endpoint`, {
    hint: 'for example unix:///csi/csi.sock',
  });
}

function definitionOf(service: keyof typeof SERVICES): ServiceDefinition {
  const calls: [string, Call][] = Object.entries(SERVICES[service]);
  return Object.fromEntries(
    calls.map(([name, { request, response }]) => [
      name,
      {
        path: `/csi.v1.${service}/${name}`,
        requestStream: false,
        responseStream: false,
        requestSerialize: request.encode,
        requestDeserialize: request.decode,
        responseSerialize: response.encode,
        responseDeserialize: response.decode,
      },
    ]),
  );
}

function implement(
  handlers: Handlers,
  calls: CallQueues,
  { note, clock }: DriverOptions,
): UntypedServiceImplementation {
  return Object.fromEntries(
    Object.entries(handlers).map(([name, handler]) => [
      name,
      ({ request }: { request: unknown }, respond: (error: object | null, response?: object) => void) => {
        const subject = subjectOf(request as Subject);
        const startMs = clock.nowMs();
        const logOutcome = (outcome: string) =>
          note(`${name} ${subject}: ${outcome}, after ${Math.round(clock.nowMs() - startMs)} ms`);
        const work = () => handler(request as never);
        const isReadOnly = READ_ONLY_CALLS.test(name);
        (isReadOnly ? work() : calls.run(subject, work)).then(
          (response) => {
            if (!isReadOnly) logOutcome('done');
            respond(null, response);
          },
          (error: unknown) => {
            const failure = failureOf(error, name);
            logOutcome(`failed with ${failure.code}: ${failure.details}`);
            respond(failure);
          },
        );
      },
    ]),
  );
}

interface Subject {
  readonly volumeId?: string;
  readonly snapshotId?: string;
  readonly groupSnapshotId?: string;
  readonly name?: string;
}

/** Returns the key by which calls are serialized. */
function subjectOf({ volumeId, snapshotId, groupSnapshotId, name }: Subject): string {
  return volumeId || snapshotId || groupSnapshotId || name || '';
}
