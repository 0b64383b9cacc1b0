/**
 * `node:http` without its side effects. An ESM import evaluates every export, and `WebSocket` loads all of undici,
 * which is a quarter of a command's start time. Type imports are harmless.
 */
export const { createServer, request } = process.getBuiltinModule('node:http');
