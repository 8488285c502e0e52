// Tasks take turns until each has done ten without the old leader, or `turn` gives false.

const TASKS = 4;

exports.overAKilledLeader = async (turn) => {
  let done = 0;
  let killed = false;
  const told = new Promise((resolve) => process.stdin.once("data", resolve));
  told.then(() => {
    killed = true;
  });
  const task = async () => {
    for (let left = 10; left > 0 && (await turn()); left -= killed ? 1 : 0) {
      done += 1;
      if (done === 10) console.log("at work");
    }
  };
  await Promise.all(Array.from({ length: TASKS }, task));
  await told;
  process.stdin.destroy();
};

// Ends when another node leads.
exports.haveTheLeaderKilled = () => {
  console.log("at work");
  return new Promise((resolve) => process.stdin.once("data", resolve));
};

exports.port = Number(process.argv[2]);
exports.otherPort = Number(process.argv[3]);

// The cluster does not know what became of a command, or has no leader yet.
exports.isOfTheCluster = (error) => /UNCERTAIN|CLUSTERDOWN|LOADING|TRYAGAIN/.test(String(error));

// `sell` gives how many tickets are left, which no other call is told, or null when there are none.
exports.checkSale = async (tickets, sell) => {
  const sold = [];
  const turn = async () => {
    try {
      const left = await sell();
      if (left === null) return false;
      sold.push(left);
    } catch (error) {
      if (!exports.isOfTheCluster(error)) throw error; // otherwise nobody gets the ticket
    }
    return true;
  };
  await exports.overAKilledLeader(turn);
  while (await turn());
  const twice = sold.length - new Set(sold).size;
  const all = sold.length > tickets - 100;
  exports.check(all && twice === 0, `${sold.length} of ${tickets} tickets sold, ${twice} of them twice`);
};

exports.check = (holds, seen) => {
  console.log(seen);
  process.exit(holds ? 0 : 1);
};
