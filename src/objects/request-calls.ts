/** The index calls of one client request. They carry its origin to the scheduler, the retries and the index owner. */
import { type CallOrigin, type IndexCaller, OBJECT_CALLS, type ObjectCalls } from './calls.ts';

/** Each request has an instance, so the methods are on the prototype. */
class RequestCalls {
  readonly shared: ObjectCalls;
  readonly ask: IndexCaller;
  readonly origin: CallOrigin;

  constructor(shared: ObjectCalls, ask: IndexCaller, origin: CallOrigin) {
    this.shared = shared;
    this.ask = ask;
    this.origin = origin;
  }
}

for (const name of OBJECT_CALLS)
  Object.defineProperty(RequestCalls.prototype, name, {
    value(this: RequestCalls, request: never) {
      return this.ask(name, request, this.origin);
    },
  });

/** `ask` must be the caller behind `shared`. */
export const requestCalls = (shared: ObjectCalls, ask: IndexCaller, origin: CallOrigin) =>
  new RequestCalls(shared, ask, origin) as unknown as ObjectCalls;

/** Returns the same cache key for the calls of all requests to one gateway. */
export const cacheKeyOf = (index: object): object => (index instanceof RequestCalls ? index.shared : index);
