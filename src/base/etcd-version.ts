/** The etcd version that the store reports. Clients use it to detect features. */
export const etcdVersion = '3.6.16';
/** The version of a cluster and of its storage, which never has a patch number. */
export const clusterVersion = '3.6.0';
