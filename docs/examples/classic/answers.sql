-- Writes what each job must print, from the tables of inputs.sql.
.mode list
.separator "\t"
.headers off
.output terasort.answer
from lines order by k, rowid;
.output filter.answer
select to_json({Ord: ord, Qty: qty, Price: price, Disc: disc, Flag: flag, Status: status, Ship: ship}) from items where qty > 45;
.output distinct.answer
select distinct "user" from events order by 1;
.output top.answer
select "user", count(*) from events group by 1 order by 2 desc, 1 limit 10;
.output histogram.answer
select n, count(*) from (select count(*) n from events group by "user") group by 1 order by 1;
.output hot-key.answer
select 0, sum(length(k) + 1 + length(v)) from lines;
.output sessions.answer
with pauses as (select *, coalesce("at" - lag("at") over (partition by "user" order by "at") > 1800, true)::int starts from events),
    numbered as (select *, sum(starts) over (partition by "user" order by "at") n from pauses)
select "user", min("at"), max("at"), count(*) from numbered group by "user", n order by 1, 2;
.output join.answer
select cust, ord, "day", segment from customers join orders using (cust) order by 1, 2;
.output broadcast.answer
select segment, count(*) from customers join orders using (cust) group by 1 order by 1;
.output census.answer
select 'customers', count(*) from customers union select 'items', count(*) from items union select 'orders', count(*) from orders order by 1;
.output q1.answer
select flag, status, sum(qty), sum(price), sum(price * (100 - disc)), count(*) from items where ship <= '1998-09-02' group by all order by all;
.output q3.answer
select ord, sum(price * (100 - disc)) from customers join orders using (cust) join items using (ord)
where segment = 'BUILDING' and "day" < '1995-03-15' and ship > '1995-03-15' group by 1 order by 2 desc, 1 limit 10;
.output k-means.answer
create table c0 as from (values (1, 10.1, 20.3), (2, 50.7, 60.9), (3, 90.3, 30.1)) t(id, cx, cy);
create macro recenter(centers) as table select id, avg(x) cx, avg(y) cy from (
    select x, y, arg_min(id, (x - cx) ^ 2 + (y - cy) ^ 2) id from points, query_table(centers) group by points.rowid, x, y) group by id;
create table c1 as from recenter('c0'); create table c2 as from recenter('c1');
select id, printf('%.7f', cx), printf('%.7f', cy) from recenter('c2') order by 1;
.output pagerank.answer
create table r0 as select src, 1::double r, count(*) degree from edges group by 1;
create macro rerank(pages) as table select src, 0.15 + 0.85 * coalesce(received, 0) r, degree from r0 left join (
    select dst, sum(r / degree) received from query_table(pages) join edges using (src) group by 1) on dst = src;
create table r1 as from rerank('r0'); create table r2 as from rerank('r1');
select src, printf('%.6f', r) from rerank('r2') order by 1;
