/** A process that echoes messages and sockets, to pass a connection through another process. */
process.on('message', (message: object, handle: undefined) => process.send?.(message, handle));
