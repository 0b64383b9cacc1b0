/** An admin client that also sends raw requests, for tests and benchmarks that exercise the HTTP API itself. */
import { AdminClient, type HttpMethod, type RequestOptions } from '../../src/api/client/client.ts';

export class RawAdminClient extends AdminClient {
  call<Result>(method: HttpMethod, path: string, body?: unknown, options: RequestOptions = {}): Promise<Result> {
    return this.send({ method, path, body }, options) as Promise<Result>;
  }
}

export function volumePath(name: string, operation?: string): string {
  return `/v1/volumes/${encodeURIComponent(name)}${operation === undefined ? '' : `/${operation}`}`;
}
