/** Typed JSON calls between the processes of a node (`Channel`) and between nodes (`LinkCalls`). */
export { Channel, type ChannelPeer, type MessagePort } from './channel.ts';
export { fromJson, toJson } from './json.ts';
export { LinePort } from './line-port.ts';
export { LinkCalls, type LinkCodec } from './link-calls.ts';
export type { Lane } from './link-queue.ts';
export { type LinkFormat, LinkRequests } from './link-requests.ts';
export { type MemoryPort, memoryPorts } from './memory-ports.ts';
export type { Caller, Handlers, MethodTable, None, ParametersOf, ResultOf } from './methods.ts';
export { method } from './methods.ts';
