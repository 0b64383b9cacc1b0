import { EventEmitter } from 'node:events';
import type { Server } from 'node:http';
import { PassThrough } from 'node:stream';
import { expect, it } from 'vitest';
import { Connections } from '../../../src/gateway/object-http/connections.ts';

it('closes one connection for each above the limit, even if all arrive before the first closes', () => {
  const server = new EventEmitter();
  const connections = new Connections(server as Server, 'secureConnection', 3);
  const sockets = Array.from({ length: 8 }, () => new PassThrough());
  sockets.forEach((socket, place) => {
    server.emit('secureConnection', socket);
    if (place === 0) connections.markBusy(socket);
  });
  expect(sockets.map(({ destroyed }) => destroyed)).toEqual([false, true, true, true, true, true, false, false]);
});
