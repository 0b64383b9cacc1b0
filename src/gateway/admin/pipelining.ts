/** Serves pipelined HTTP requests one at a time. */
import type { RequestListener } from 'node:http';
import type { Socket } from 'node:net';

const MAX_QUEUED_REQUESTS = 256;

/**
 * Node passes a pipelined request on before its response has the connection, and such a response may never emit
 * `close`. The audit log, the request slots and streams depend on that event.
 */
export function oneAtATime(listener: RequestListener): RequestListener {
  const queued = new WeakMap<Socket, number>();
  return (request, response) => {
    if (response.socket !== null) return listener(request, response);
    const { socket } = request;
    const count = (queued.get(socket) ?? 0) + 1;
    if (count > MAX_QUEUED_REQUESTS) return void socket.destroy();
    queued.set(socket, count);
    response.once('socket', () => {
      queued.set(socket, queued.get(socket)! - 1);
      // After the `close` event of the previous response, which is already scheduled.
      process.nextTick(listener, request, response);
    });
  };
}
