/** The server side of the contract: the types of the functions that implement the operations. */
import type { Contract, OperationId, Output } from './admin.ts';
import type { MessageSource } from './events.ts';
import type { Job } from './jobs/job.ts';
import type { HandlerInput } from './operation.ts';
import type { Principal } from './roles.ts';

export interface RequestContext {
  readonly principal: Principal;
  /** Aborts when the connection closes. A change that was sent or proposed must run to completion regardless. */
  readonly signal: AbortSignal;
  /** Identifies the request in the log. */
  readonly requestId: string;
}

/** The response stays open until `job` ends. If the connection closes first, the server cancels the job. */
export interface Stream<Value> {
  readonly value: Value;
  readonly job: Job<void>;
}

export type Input<Id extends OperationId> = HandlerInput<Contract[Id]>;

type Result<Id extends OperationId> = Contract[Id] extends { kind: 'job' }
  ? Job<Output<Id>>
  : Contract[Id] extends { kind: 'events' }
    ? Promise<MessageSource>
    : Promise<Contract[Id] extends { kind: 'stream' } ? Stream<Output<Id>> : Output<Id>>;

/** One handler per operation. The handler files implement parts of it; a missing handler is a type error. */
export type AdminHandlers = { [Id in OperationId]: (input: Input<Id>, context: RequestContext) => Result<Id> };
