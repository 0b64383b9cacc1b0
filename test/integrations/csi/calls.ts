/** A typed gRPC client for the driver's services. */
import type { Client, ServiceError } from '@grpc/grpc-js';
import { SERVICES } from '../../../src/integrations/csi/messages.ts';
import type { Message } from '../../../src/integrations/csi/protobuf.ts';

type Service = keyof typeof SERVICES;
type Calls<S extends Service> = {
  readonly [M in keyof (typeof SERVICES)[S]]: (typeof SERVICES)[S][M] extends {
    request: Message<infer Request>;
    response: Message<infer Response>;
  }
    ? (request?: Partial<Request>) => Promise<Response>
    : never;
};

export function callsOf<S extends Service>(client: Client, service: S): Calls<S> {
  const calls: [string, { request: Message<unknown>; response: Message<unknown> }][] = Object.entries(
    SERVICES[service],
  );
  const entries = calls.map(([method, { request, response }]) => [
    method,
    (fields: object = {}) =>
      new Promise((resolve, reject) => {
        const done = (error: ServiceError | null, value: unknown) => (error ? reject(error) : resolve(value));
        client.makeUnaryRequest(`/csi.v1.${service}/${method}`, request.encode, response.decode, fields, done);
      }),
  ]);
  return Object.fromEntries(entries) as Calls<S>;
}
