/** The side of a job that runs in the job process. */
import { ArchipelagoError, type Clock, type Log } from '../../base/index.ts';
import type { NodeStore } from '../../blocker/index.ts';
import type { IndexCaller } from '../../objects/index.ts';
import {
  type Caller,
  Channel,
  type Handlers,
  type MessagePort,
  type MethodTable,
  type ParametersOf,
} from '../../rpc/index.ts';
import type { NodeConfig } from '../config.ts';
import type { JOB_PROCESS_METHODS, JobKind } from './protocol.ts';

const PROGRESS_MS = 250;

export interface NodeAccess {
  readonly store: NodeStore;
  readonly callIndex: IndexCaller;
  readonly log: Log;
}

/** What a job gets from the process in which it runs. */
export interface JobHost {
  readonly clock: Clock;
  readonly openNode: (config: NodeConfig) => Promise<NodeAccess>;
  readonly lowerCpuPriority: () => void;
  /** Replaces the Unix socket of a job in a simulation. */
  readonly acceptClient?: (socket: string) => Promise<MessagePort>;
}

type Notify<Parent> = <Name extends keyof Parent & string>(name: Name, parameters: ParametersOf<Parent, Name>) => void;

export interface JobContext<Parent> extends JobHost {
  /** Aborts only if the parent grants a grace period. */
  readonly signal: AbortSignal;
  readonly request: Caller<Parent>;
  readonly notify: Notify<Parent>;
  /** Sends at most four notices per second, and drops the others. */
  readonly notifyProgress: Notify<Parent>;
}

/** Serves one job for the parent at the other end of the port. */
export type JobServer = (port: MessagePort, host: JobHost) => void;

export function jobServer<Request, Result, Parent extends MethodTable>(
  kind: JobKind<Request, Result, Parent>,
  work: NoInfer<(request: Request, context: JobContext<Parent>) => Promise<Result>>,
): JobServer {
  return (port, host) => {
    const { clock } = host;
    const controller = new AbortController();
    const { signal } = controller;
    let notifiedMs = Number.NEGATIVE_INFINITY;
    const notify: Notify<Parent> = (name, parameters) => channel.notify(name, parameters);
    const notifyProgress: Notify<Parent> = (name, parameters) => {
      if (clock.nowMs() - notifiedMs < PROGRESS_MS) return;
      notifiedMs = clock.nowMs();
      notify(name, parameters);
    };
    const handlers: Handlers<typeof JOB_PROCESS_METHODS> = {
      run: (request) =>
        work(request as Request, { ...host, signal, request: channel.request, notify, notifyProgress }).catch(
          (error: unknown) => Promise.reject(ArchipelagoError.from(error, kind.name)),
        ),
      abort: () => controller.abort(new ArchipelagoError('cancelled', 'the operation was stopped')),
    };
    const parent = { name: `the parent of the ${kind.name} process`, methods: kind.parent };
    const channel: Channel<typeof JOB_PROCESS_METHODS, Parent> = new Channel(port, handlers, parent, clock);
  };
}
