/**
 * What is asked of a front, by the control process over its Unix socket and by data processes over Node's channel. It
 * lives on while the others change to the next version, so what is here stays as it is; a new kind of request is
 * refused by an older front.
 */
import type { ErrorBody } from '../../base/index.ts';
import type { MovingClient } from '../../gateway/nbd/connection.ts';
import type { NodeConfig } from '../config.ts';

/** Which socket in the node's directory it answers on. No longer than `admin.sock`, as paths of sockets are short. */
export const FRONT_SOCKET = 'front.sock';

export type NbdPlaces = Pick<NodeConfig['nbd'], 'socket' | 'access' | 'listen'>;

/** How a data process is started. */
export interface Launch {
  readonly nbd: NbdPlaces;
  /** URL of its program. */
  readonly entry: string;
  readonly execPath: string;
  readonly execArgv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Where its identity is noted, for whoever has to prove that it is dead. */
  readonly pidFile: string;
  /** How long clients wait for the next one. */
  readonly keepMs: number;
}

/** One on each connection. What follows the answer to `launch` goes to the data process and comes from it. */
export type FrontRequest = { readonly listen: NbdPlaces } | { readonly launch: Launch } | { readonly end: true };

export type FrontAnswer = { readonly pid: number } | { readonly error: ErrorBody };

/** A data process that finds a later one closes the connection. */
export const KEPT_CLIENT_FORMAT = 1;

export interface KeptClient extends MovingClient {
  readonly format: number;
  /** How often clients of its volume had been sent away when it left. */
  readonly disconnects: number;
}

/**
 * `keep` comes with the client's socket, under a number that the answer repeats. `taken`: the client is served here
 * from now on.
 */
export type FromData =
  | { readonly keep: number; readonly client: KeptClient }
  | { readonly fetch: true }
  | { readonly taken: number };

/** `give` comes with the client's socket. */
export type ToData =
  | { readonly kept: number }
  | { readonly give: number; readonly client: KeptClient }
  | { readonly fetched: true };
