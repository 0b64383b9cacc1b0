/** Method tables, from which callers and handlers take their types. Parameters and results must survive JSON. */
import { ArchipelagoError } from '../base/index.ts';

export interface MethodOptions {
  /** The default for a call. With `Infinity`, the call ends only with its response or with the connection. */
  readonly timeoutMs: number;
  /** True if repeating a call whose outcome is unknown is harmless. */
  readonly idempotent?: boolean;
  /** The feature level from which all nodes serve the method, if that is above the floor. */
  readonly level?: number;
  /** Exempts the method from the limit on pending calls. Its callers must bound their own number. */
  readonly essential?: boolean;
  /** The link credit to reserve for the response at first. Only an idempotent call is repeated with more. */
  readonly replyBytes?: number;
  /** Another method stops the work. A signal therefore cancels the call only until it is sent. */
  readonly stoppable?: boolean;
  /** The parameter that may be a long list. A `Channel` sends it in parts, and the handler receives it whole. */
  readonly longList?: string;
}

export interface Method<Parameters = unknown, Result = unknown> extends MethodOptions {
  /** Carries the types only, and is never set. */
  readonly types?: [Parameters, Result];
}

export type MethodTable = Readonly<Record<string, Method>>;
/** The parameters of a method that takes none. */
export type None = Record<string, never>;

export function method<Parameters, Result = void>(options: MethodOptions): Method<Parameters, Result> {
  return options;
}

export type ParametersOf<Table, Name extends keyof Table> = Table[Name] extends Method<infer Type> ? Type : never;
export type ResultOf<Table, Name extends keyof Table> = Table[Name] extends Method<unknown, infer Type> ? Type : never;

/** Calls a method of a table. `PendingCalls.start` describes the errors. */
export type Caller<Table> = <Name extends keyof Table & string>(
  name: Name,
  parameters: ParametersOf<Table, Name>,
  timeoutMs?: number,
  signal?: AbortSignal,
) => Promise<ResultOf<Table, Name>>;

export type Handlers<Table> = {
  readonly [Name in keyof Table]: (
    parameters: ParametersOf<Table, Name>,
  ) => ResultOf<Table, Name> | Promise<ResultOf<Table, Name>>;
};

/** Runs a handler. It starts synchronously, so that it precedes the messages that were sent after its request. */
export function dispatch(
  handlers: object,
  name: string,
  parameters: unknown,
  respond: (value: unknown) => void,
  fail: (error: ArchipelagoError) => void,
): void {
  new Promise((resolve) => resolve(handlerOf(handlers, name)(parameters))).then(respond, (error: unknown) =>
    fail(ArchipelagoError.from(error, name)),
  );
}

export function handlerOf(handlers: object, name: string): (parameters: unknown) => unknown {
  // A newer version may call a method that this one lacks.
  if (!Object.hasOwn(handlers, name)) throw new ArchipelagoError('invalid-argument', `no node serves '${name}'`);
  return handlers[name as keyof object];
}
