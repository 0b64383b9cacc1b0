/** The device of a client whose grant allows only reads. */
import { ArchipelagoError } from '../../base/index.ts';
import { type Device, IO_FLUSH, IO_READ } from '../../volume/index.ts';

export function readOnlyDevice(device: Device): Device {
  return {
    readOnly: true,
    volumeId: device.volumeId,
    blockSizeBytes: device.blockSizeBytes,
    minBlockBytes: device.minBlockBytes,
    get sizeBytes() {
      return device.sizeBytes;
    },
    get isThrottled() {
      return device.isThrottled === true;
    },
    get attachment() {
      return device.attachment;
    },
    submit(io) {
      if (io.kind === IO_READ) device.submit(io);
      // The volume reports lost writes to the next flush, and that report must reach a writer.
      else if (io.kind === IO_FLUSH) io.done(null);
      else io.done(new ArchipelagoError('read-only', 'the client has read-only access'));
    },
    extents: (...query) => device.extents(...query),
    ...(device.identify && { identify: device.identify.bind(device) }),
    close: () => device.close(),
  };
}
