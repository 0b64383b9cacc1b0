/** The CSI identity service: the driver's name, capabilities and readiness. */
import { type Methods, PLUGIN_CAPABILITY } from './messages.ts';
import type { NodeWatch } from './node-watch.ts';

/** The `provisioner` of a StorageClass. */
export const DRIVER_NAME = 'csi.archipelago';

export function identityService(watch: NodeWatch, version: string): Methods<'Identity'> {
  return {
    GetPluginInfo: async () => ({ name: DRIVER_NAME, vendorVersion: version }),
    GetPluginCapabilities: async () => ({
      capabilities: [
        { service: { type: PLUGIN_CAPABILITY.controllerService }, volumeExpansion: null },
        { service: { type: PLUGIN_CAPABILITY.accessibilityConstraints }, volumeExpansion: null },
        { service: { type: PLUGIN_CAPABILITY.groupControllerService }, volumeExpansion: null },
        { service: null, volumeExpansion: { type: PLUGIN_CAPABILITY.onlineExpansion } },
      ],
    }),
    /** An unresponsive node means "not ready" rather than an error: restarting the driver would not help. */
    Probe: async () => ({ ready: { value: await watch.isReady() } }),
  };
}
