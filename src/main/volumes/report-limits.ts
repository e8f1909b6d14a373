/** Named volumes that one node reports. Those with a marker come first. */
export const REPORTED_VOLUMES_MAX = 1000;
