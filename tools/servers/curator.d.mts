/** The arguments of Java by which it takes locks with Apache Curator; the port of a ZooKeeper comes behind them. */
export function ensureCurator(env?: NodeJS.ProcessEnv): readonly string[]
