/** The CSI driver's topology key. kubelet labels each Node with it and the cluster id, and never removes the label. */
export const TOPOLOGY_KEY = 'csi.archipelago/cluster';
