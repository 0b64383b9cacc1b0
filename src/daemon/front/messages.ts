/**
 * The messages of the front: with the control process over a Unix socket, and with data processes over Node's IPC. The
 * front keeps running across upgrades, so these must not change. An older front refuses a new kind of request.
 */
import type { ErrorBody } from '../../base/index.ts';
import type { MovingClient } from '../../gateway/nbd/connection.ts';
import type { NodeConfig } from '../config.ts';

/** The front's socket in the node's directory. It is no longer than `admin.sock`, because socket paths are limited. */
export const FRONT_SOCKET = 'front.sock';

export type NbdEndpoints = Pick<NodeConfig['nbd'], 'socket' | 'access' | 'listen'>;

/** The parameters for starting a data process. */
export interface Launch {
  readonly nbd: NbdEndpoints;
  /** The URL of its entry point. */
  readonly entry: string;
  readonly execPath: string;
  readonly execArgv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The file that records its identity, so that a control process can prove it dead. */
  readonly pidFile: string;
  /** How long clients wait for the next data process. */
  readonly keepMs: number;
  /** The directory of a single-host `file` store, see `store-descriptor.ts`. Fronts up to 0.3.0 ignore it. */
  readonly storeDirectory?: string | undefined;
}

/** One request per connection. After the response to `launch`, the connection belongs to the data process. */
export type FrontRequest =
  | { readonly listen: NbdEndpoints }
  | { readonly launch: Launch }
  | { readonly end: true }
  | { readonly version: true };

export type FrontResponse = { readonly pid: number; readonly version?: string } | { readonly error: ErrorBody };

/** A data process closes the connection of a client with a newer format. */
export const KEPT_CLIENT_FORMAT = 2;

/** Format 2 adds dirty bitmaps. Other clients keep format 1, so that they survive a downgrade. */
export function formatOf({ bitmapBases = [] }: MovingClient): number {
  return bitmapBases.length > 0 ? KEPT_CLIENT_FORMAT : 1;
}

export interface KeptClient extends MovingClient {
  readonly format: number;
  /** The number of disconnect orders for its volume when the client was passed to the front. */
  readonly disconnects: number;
}

/**
 * `keep` carries the client's socket, and a number that the response repeats. `taken` confirms that the data process
 * now serves the client. Only a data process that has inherited the store descriptor sends `storeClosed`.
 */
export type FromData =
  | { readonly keep: number; readonly client: KeptClient }
  | { readonly fetch: true }
  | { readonly taken: number }
  | { readonly storeClosed: true };

/** `give` carries the client's socket. */
export type ToData =
  | { readonly kept: number }
  | { readonly give: number; readonly client: KeptClient }
  | { readonly fetched: true };
