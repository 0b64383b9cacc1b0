/** The two ends of a channel within one process. Messages are copied as on a socket, and arrive in order. */
import { EventEmitter } from 'node:events';
import type { MessagePort } from './channel.ts';

export interface MemoryPort extends MessagePort {
  /** Disconnects both ends. Messages in flight are dropped. */
  close(): void;
}

export function memoryPorts(): [MemoryPort, MemoryPort] {
  const [one, other] = [new EventEmitter(), new EventEmitter()];
  let isOpen = true;
  const sendTo =
    (receiver: EventEmitter) =>
    ({ bytes, ...message }: { bytes?: Uint8Array }) => {
      const text = JSON.stringify(message);
      queueMicrotask(() => isOpen && receiver.emit('message', { ...JSON.parse(text), ...(bytes && { bytes }) }));
      return true;
    };
  const close = () => {
    if (!isOpen) return;
    isOpen = false;
    for (const end of [one, other]) end.emit('disconnect');
  };
  return [Object.assign(one, { send: sendTo(other), close }), Object.assign(other, { send: sendTo(one), close })];
}
