/**
 * Node's HTTP, asked for in the way that loads nothing more. An import of `node:http` looks at each of its exports, and
 * WebSocket is one: it brings all of undici, a quarter of what the start of a command costs. Types may be imported.
 */
export const { createServer, request } = process.getBuiltinModule('node:http');
