/** The form in which the contract declares an operation, and the types that derive from a declaration. */
import type { z } from 'zod';
import type { Role } from './roles.ts';

export type Zod = typeof z;

/** A schema is a function of zod, so that a client can load the contract without loading zod. */
export type Schema = (z: Zod) => z.ZodType;

/** The type of the values that have passed a schema. */
export type Infer<S extends Schema> = z.output<ReturnType<S>>;

export interface Operation {
  /** The method and the path. Path parameters have the form `:name`. */
  route: `${'GET' | 'POST' | 'DELETE'} /${string}`;
  summary: string;
  /** The least role that may call the operation; admin by default. */
  role?: Role;
  /**
   * - `request` (default): the response is the handler's result.
   * - `job`: the handler starts long work. The response is its result or, with `Prefer: respond-async`, the job.
   * - `stream`: the response is one line of JSON and stays open. What it describes exists until the connection closes.
   * - `events`: the response consists of server-sent events. `response` is the data of one that has no name.
   */
  kind?: 'request' | 'job' | 'stream' | 'events';
  /** The HTTP status of success, if not 200. */
  status?: 201;
  params?: Schema;
  query?: Schema;
  body?: Schema;
  response: Schema;
}

/** Declarations by their OpenAPI operation id. */
export type Operations = Record<string, Operation>;

type Part<O, Name extends string> = O extends Record<Name, infer S extends Schema> ? ReturnType<S> : never;
type Params<O> = O extends { params: infer S extends Schema } ? Infer<S> : unknown;
type Field<Name extends string, Value, IsOptional> = [Value] extends [never]
  ? unknown
  : IsOptional extends true
    ? { [Key in Name]?: Value }
    : { [Key in Name]: Value };

/** The client passes query values as booleans and numbers, and may omit those that have a default. */
type Query<S, Input = z.input<S>> = { [Key in keyof Input]: z.output<S>[Key & keyof z.output<S>] | undefined };

/** The input of a call: the path parameters by name, `query` and `body`. */
export type ClientInput<O, Q = Part<O, 'query'>, B = Part<O, 'body'>> = Params<O> &
  ([Q] extends [never] ? unknown : Field<'query', Query<Q>, object extends z.input<Q> ? true : false>) &
  ([B] extends [never] ? unknown : Field<'body', z.input<B>, undefined extends z.input<B> ? true : false>);

/** The same input after validation, with all defaults filled in. */
export type HandlerInput<O> = Params<O> &
  (O extends { query: infer S extends Schema } ? { query: Infer<S> } : unknown) &
  (O extends { body: infer S extends Schema } ? { body: Infer<S> } : unknown);

/** The hint of a request that does not match its schema. The CLI replaces it. */
export const SCHEMA_HINT = 'see /v1/openapi.json';

/** The error body of the admin API has no reason, so this hint is part of the released format. */
export const violatesSchema = ({ hint }: { readonly hint: string | null }): boolean => hint === SCHEMA_HINT;
