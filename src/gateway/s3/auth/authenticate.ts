/** Authenticates a request. */
import type * as core from '../../../objects/index.ts';
import type { HttpRequest } from '../../object-http/exchange.ts';
import { S3Error } from '../errors.ts';
import type { Target } from '../target.ts';

export interface Authenticated {
  readonly identity: core.Identity | null;
  readonly credentials: core.RequestContext['credentials'];
  readonly body: {
    readonly chunks: AsyncIterable<Uint8Array>;
    readonly length: number | null;
    checksum(): core.Checksum | undefined;
  };
}

export async function authenticate(
  _request: HttpRequest,
  _target: Target,
  _core: core.ObjectCore,
): Promise<Authenticated> {
  throw new S3Error('NotImplemented');
}
